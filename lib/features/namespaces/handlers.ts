/**
 * The leader's RPC handlers that create, read, update and remove namespaces. With `adopt`, a new namespace takes over the id and
 * the volumes of an earlier one.
 */

import { SkeinError } from '../../base/errors.js'
import type { ControlDeps } from '../../control/manager/api/deps.js'
import { byName, matchesListFilter } from '../../control/manager/api/filter.js'
import type { Handlers } from '../../control/manager/api/handlers.js'
import { checkChange } from '../../control/manager/api/namespace-policy.js'
import { idFrom } from '../../control/manager/api/object-id.js'
import { rejectForeign } from '../../control/manager/api/visibility.js'
import type { CommandWriter } from '../../control/manager/api/writer.js'
import { lookUpMs } from '../../control/manager/engines/engines.js'
import { checkLabels } from '../../model/nodes/check-node.js'
import { checkNamespaceName, defaultNamespace, type Namespace as NamespaceRecord } from '../../model/tenants/namespace.js'
import { checkSettings } from '../../model/tenants/namespace-settings.js'
import type { CheckedChange, Namespace, NamespaceDetail, namespaceMethods } from '../../protocol/contract/namespaces.js'
import { confinedNamespaceOf } from '../../protocol/contract/principal.js'
import { contentsOf, findNamespace } from '../../protocol/store/resources/namespace/queries.js'
import { quotas, usageOf } from '../../protocol/store/resources/namespace/quotas.js'
import type { StoreView } from '../../protocol/store/view.js'
import { adoptOps, earlierData } from '../volumes/disks/earlier.js'
import { rejectUnboundVolumes } from '../volumes/handlers.js'

export function namespaceHandlers(
  deps: ControlDeps,
  { submit, once }: CommandWriter,
): Handlers<Exclude<keyof typeof namespaceMethods, PurgeMethod>> {
  const { store, engines } = deps
  const view = () => store.view()
  const recordOf = (name: string): NamespaceRecord =>
    name === defaultNamespace ? defaultOf(view()) : findNamespace(view(), name)
  const detailOf = (name: string): NamespaceDetail => ({ ...present(recordOf(name)), usage: usageOf(view(), name) })
  return {
    'namespaces.create': async ({ name, labels, settings: input = {}, adopt }, context) => {
      const checked = checkSettings(input, quotas)
      // The default is stored, because a namespace of an earlier release that lacks the setting is not blocked.
      const settings = { ...checked, blockMetadata: checked.blockMetadata ?? true }
      const id = adopt ?? idFrom(context.requestId)
      const create = {
        op: 'namespace.create',
        id,
        name: checkNamespaceName(name),
        labels: checkLabels(labels),
        settings,
      } as const
      const responses = await engines.callAll(engines.nodes(), 'listVolumes', {}, lookUpMs / 2)
      // If the name is taken, nothing is adopted: the command will be rejected, or is a retry.
      const adopted = adopt === undefined || view().namespace(name) !== undefined ? [] : adoptOps(view(), responses, name, adopt)
      await submit([create, ...adopted], context)
      // Tell the caller about volumes that an earlier namespace of this name has left on the nodes.
      const earlier = earlierData(view(), responses).get(name)
      return { ...detailOf(name), ...(earlier && { earlier }) }
    },
    'namespaces.get': async ({ name }, { principal }) => {
      rejectForeign(principal, name, 'namespaces.get')
      return detailOf(name)
    },
    'namespaces.list': async ({ filter }, { principal }) => {
      const ownNamespace = confinedNamespaceOf(principal)
      const all = ownNamespace === undefined ? [defaultOf(view()), ...view().namespaces()] : [recordOf(ownNamespace)]
      const found = all.filter((each) => matchesListFilter(each, filter)).sort(byName)
      return { items: found.map(present), version: view().version, stale: false }
    },
    'namespaces.update': async ({ name, labels, settings = {}, version }, context) => {
      rejectDefaultNamespace(name, 'changed')
      await submit(
        [
          {
            op: 'namespace.update',
            name,
            labels,
            settings: checkSettings(settings, quotas),
            ...(version !== undefined && { ifVersion: version }),
          },
        ],
        context,
      )
      return detailOf(name)
    },
    'namespaces.check': async (change, context) => ({ items: checkChange(view(), context, change as CheckedChange) }),
    'namespaces.remove': async ({ name }, context) => {
      rejectDefaultNamespace(name, 'removed')
      return await once(context, async () => {
        // The store rejects a namespace that still has resources. Only the engines know the volumes of which it has no record.
        if (Object.values(contentsOf(view(), name)).every((names) => names.length === 0)) await rejectUnboundVolumes(deps, name)
        return await submit([{ op: 'namespace.remove', name }], context)
      })
    },
  }
}

export type PurgeMethod = 'namespaces.contents' | 'namespaces.purge'

function defaultOf(view: StoreView): NamespaceRecord {
  const atMs = view.cluster?.createdAtMs ?? 0
  return { id: defaultNamespace, name: defaultNamespace, labels: {}, createdAtMs: atMs, updatedAtMs: atMs, version: 0 }
}

function present({ createdAtMs, updatedAtMs, ...rest }: NamespaceRecord): Namespace {
  return { ...rest, createdAt: new Date(createdAtMs), updatedAt: new Date(updatedAtMs) }
}

export function rejectDefaultNamespace(name: string, done: 'changed' | 'removed'): void {
  if (name !== defaultNamespace) return
  const message = `namespace default cannot be ${done}: it has no isolation or quotas, and holds every resource that does not specify a namespace`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'namespace is the default', reason: 'not-applicable' })
}

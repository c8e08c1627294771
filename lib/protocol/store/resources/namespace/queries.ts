/**
 * Looks up namespaces in the replicated store, checks that one still accepts new objects, and lists the contents that prevent its
 * removal.
 */

import { SkeinError } from '../../../../base/errors.js'
import { nameKey } from '../../../../model/apps/lease.js'
import { plainName } from '../../../../model/apps/machine.js'
import { loginScopeOf } from '../../../../model/data/image.js'
import { unscopedData } from '../../../../model/data/volume.js'
import { isTerminal } from '../../../../model/tasks/task.js'
import { defaultNamespace, type Namespace, type Visibility } from '../../../../model/tenants/namespace.js'
import type { Scoped } from '../../../../model/tenants/scope.js'
import { defaultNetwork } from '../../../../model/traffic/network.js'
import type { StoreView } from '../../view.js'
import { copiesInNamespace } from '../transfer/queries.js'
import { namespaceOfData } from '../volume/queries.js'

/** @throws {SkeinError} ERR_SKEIN_NOT_FOUND */
export function findNamespace(view: Pick<StoreView, 'namespace'>, name: string): Namespace {
  const found = view.namespace(name)
  if (found !== undefined) return found
  const message = `namespace ${name}: there is none; the cluster's admin creates it with skein namespace create ${name}`
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'namespace', ref: name })
}

/** Every operation that creates something checks this, because the namespace may have been removed since the call began. */
export function checkNamespace(view: Pick<StoreView, 'namespace'>, namespace: string | undefined): void {
  if (namespace === undefined || namespace === defaultNamespace || !findNamespace(view, namespace).isPurging) return
  const message = `namespace ${namespace} is being removed, and takes nothing new`
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'namespace', ref: namespace })
}

/**
 * The namespace's name and id, which identify its objects in a container engine. Empty for `default`.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND
 */
export function scopedIn(view: Pick<StoreView, 'namespace'>, namespace: string | undefined): Scoped {
  return namespace === undefined || namespace === defaultNamespace
    ? {}
    : { namespace, namespaceId: findNamespace(view, namespace).id }
}

/** The names of the namespaces that a list covers: `default` first, then in order. */
export function namespacesSeen(view: Pick<StoreView, 'namespaces'>, { namespace, seesAll }: Visibility): readonly string[] {
  return seesAll ? [defaultNamespace, ...Array.from(view.namespaces(), ({ name }) => name)] : [namespace]
}

export const stillStopping = 'removed services whose tasks still stop'

/** The names of what keeps a namespace from being removed, by sort. Each resource that belongs to namespaces has a line. */
export function contentsOf(view: StoreView, namespace: string) {
  const names = (records: Iterable<{ readonly name: string }>) => Array.from(records, ({ name }) => name)
  return {
    services: Array.from(view.servicesIn(namespace), ({ spec }) => spec.name),
    [stillStopping]: [...view.servicesOfTasksIn(namespace)].flatMap((id) =>
      view.service(id) ? [] : describeStoppingService(view, id),
    ),
    secrets: names(view.secretsIn(namespace)),
    configs: names(view.configsIn(namespace)),
    images: names([...view.imageTagsIn(namespace)].filter(({ isBuilt }) => !isBuilt)),
    volumes: names(view.volumes())
      .filter((name) => namespaceOfData(view, name) === namespace)
      .map(unscopedData),
    'copies of volumes': copiesInNamespace(view, namespace).map(({ id }) => id),
    'registry logins': [...view.registries()]
      .map(loginScopeOf)
      .flatMap((scope) => (scope.namespace === namespace ? scope.registry : [])),
    networks: names(view.networksIn(namespace)).filter((name) => name !== defaultNetwork.name),
    keys: Array.from(view.keys('', undefined, namespace), ({ key }) => JSON.stringify(key)),
    'locks and duties': [...new Set(names(view.leases.claimsIn(namespace)))],
    queues: names([...view.queues.allIn(namespace)].filter((queue) => view.queues.index(nameKey(queue)).size > 0)),
    'queues with schedules': names(
      [...view.queues.allIn(namespace)].filter((queue) => view.queues.schedules.countOf(nameKey(queue)) > 0),
    ),
    'state machines': names(view.machines.allIn(namespace)).map(plainName),
  } satisfies Readonly<Record<string, readonly string[]>>
}

/** Describes a removed service whose tasks are still stopping, and names one of their nodes, preferably one that is down. */
function describeStoppingService(view: StoreView, id: string): string {
  const tasks = [...view.tasksOfService(id)]
  const name = (tasks[0] && view.spec(id, tasks[0].specVersion)?.name) ?? id
  const nodes = tasks.flatMap(({ node, observed }) => (node === undefined || isTerminal(observed) ? [] : (view.node(node) ?? [])))
  const node = nodes.find(({ state }) => state === 'down') ?? nodes[0]
  return node === undefined ? name : `${name} on ${node.name}${node.state === 'down' ? ' which is down' : ''}`
}

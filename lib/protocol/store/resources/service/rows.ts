/**
 * Defines the service and spec tables of the managers' replicated store, and how they are backed up. The spec table has the
 * resolved spec, with all defaults filled in, of each version that is still in use.
 */

import { string } from '../../../../base/wire/decode.js'
import { withBuilderByName } from '../../../../model/nodes/restored-node.js'
import { isOneOff } from '../../../../model/spec/one-off.js'
import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import { type BackupRuleContext, type RestoreRuleContext, withRaisedVersion } from '../../backup-rule.js'
import { NamedTable } from '../../collections/named-table.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { defineResource, kindOfRow } from '../../resource.js'
import { emitServiceEvents } from './events.js'
import { serviceForm, specForm } from './forms.js'
import { specKey } from './keys.js'

/** `code` identifies a kind of row on disk, and `form` is its codec. `isWatched` sends changes to the store's watchers. */
export const services = defineResource({
  kinds: {
    service: kindOfRow({
      code: 3,
      key: string,
      form: serviceForm,
      backup: { save: saveService, restore: restoreService },
      isWatched: true,
      events: emitServiceEvents,
    }),
    /** Key: `specKey(service, specVersion)`. */
    spec: kindOfRow({
      code: 4,
      key: string,
      form: specForm,
      backup: { save: (spec, { needed }, key) => (needed.has(key) ? spec : undefined), restore: withBuilderByName },
    }),
  },
  open() {
    const service = new NamedTable<Service>(({ spec }) => spec.name)
    const spec = new SortedTable<ResolvedServiceSpec>()
    return {
      tables: { service, spec },
      view: {
        service: (id: string) => service.get(id),
        serviceByName: (name: string, namespace?: string) => service.byName(name, namespace),
        /** The services of all namespaces. */
        services: () => service.values(),
        servicesIn: (namespace: string) => service.valuesIn(namespace),
        /** The spec a task was made from, defaults filled in; kept while a task refers to it. */
        spec: (id: string, specVersion: number) => spec.get(specKey(id, specVersion)),
        specs: (): Iterable<ResolvedServiceSpec> => spec.values(),
      },
    }
  },
})

/**
 * The service as a backup stores it. It leaves out one-off jobs and the last scheduled run, which would otherwise run again
 * because a backup has no tasks.
 */
function saveService(
  { rebalance: _rebalance, shortage: _shortage, arrived: _arrived, ...service }: Service,
  { needed }: BackupRuleContext,
): Service | undefined {
  const { id, spec, runs, kept = [] } = service
  if (isOneOff(spec)) return undefined
  needed.add(id)
  // `needed` selects the dependent rows for the backup: here the current spec, and those `kept` for rollbacks.
  for (const { specVersion } of [service, ...kept]) needed.add(specKey(id, specVersion))
  return {
    ...service,
    ...(spec.mode?.schedule && { restartedVersion: undefined }),
    ...(runs && { runs: runs.filter(({ state }) => state !== 'running') }),
  }
}

/**
 * Raises the version above the old cluster's. Node ids do not survive a restore, so a constraint on the image's build node is
 * rewritten to use its name.
 */
function restoreService(service: Service, restoring: RestoreRuleContext): Service {
  const { spec, previous, rollout } = service
  // The new cluster has neither the node nor the log of an update that was rolled back, so it does not report that failure.
  const dismissed = rollout?.phase === 'rolled-back' && { rollout: { ...rollout, isDismissed: true } }
  return withRaisedVersion(
    { ...service, ...dismissed, spec: withBuilderByName(spec), ...(previous && { previous: withBuilderByName(previous) }) },
    restoring,
  )
}

/** Infers which work had finished in a backup from below the capability `releaseMarks`, where only jobs record their runs. Pure. */

import { awaitsCompletion } from '../../../model/spec/migration.js'
import type { Service } from '../../../model/spec/service.js'
import { dependenciesOf } from '../../../model/stacks/migration-order.js'
import { isWritten } from '../../../model/stacks/release.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { isProven } from '../../../model/tasks/rollout.js'
import { runsOnce, runsToCompletion } from '../../../model/tasks/short-runs.js'
import { namespaceOf } from '../../../model/tenants/namespace.js'
import { byRestore } from '../../../protocol/store/resources/release/lost-data.js'
import type { StoreView } from '../../../protocol/store/view.js'

/** @param stopAtMs If set, a service that may be a finished seed or a running worker is stopped, so that the operator decides. */
export function withInferredWork(view: StoreView, service: Service, stopAtMs: number | undefined): Service {
  const { spec, specVersion, runs, stopped } = service
  if (!runsToCompletion(spec)) return service
  const dependents = [...view.servicesIn(namespaceOf(service))].filter((each) => dependenciesOf(each.spec).includes(spec.name))
  // While a deploy waits for its migration, the dependents have their earlier versions.
  const newest = view.releasesOf({ stack: spec.labels?.[stackLabel] ?? '', namespace: namespaceOf(service) }).at(-1)
  const isSettled = newest === undefined || isWritten(newest)
  const last = runs?.at(-1)
  const hasCompleted = spec.mode?.job
    ? last?.state === 'succeeded' && last.specVersion === specVersion
    : isSettled && isProven(service) && dependents.some((each) => isProven(each) && awaitsCompletion(each.spec, spec.name))
  if (hasCompleted) return { ...service, finishedVersion: specVersion }
  const mayBeSeed = runsOnce(spec) && dependents.length === 0 && stopped === undefined
  return mayBeSeed && stopAtMs !== undefined ? { ...service, stopped: { by: byRestore, atMs: stopAtMs } } : service
}

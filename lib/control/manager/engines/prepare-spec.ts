/** Before a spec is stored: checks its namespace's isolation rules and lets the features check and prepare it. */

import { refuseUnsent } from '../../../model/spec/checks/check-files.js'
import type { ControlDeps } from '../api/deps.js'
import { refuseClosedSpec } from '../api/namespace-policy.js'
import type { PreparedSpec, SpecWrite } from '../feature.js'
import { refuseRemoteLacks } from './refuse-remote.js'

export async function prepareSpec({ store, features }: ControlDeps, write: SpecWrite): Promise<PreparedSpec> {
  const [view, { spec, context }] = [store.view(), write]
  const isRetry = view.outcomeOf(context.requestId) !== undefined
  refuseUnsent(spec.task)
  if (!isRetry) {
    // First, because isolation would advise opening `drivers`. That allows processes on the hosts, and still no remote driver.
    refuseRemoteLacks(view, context.namespace, spec)
    refuseClosedSpec(view, context.namespace, spec)
  }
  for (const feature of features().all) feature.checkSpec?.(write)
  // A retried request must get its first outcome, even if the registry has gone since.
  const work = isRetry ? [] : features().all.flatMap((feature) => feature.prepareSpec?.(write) ?? [])
  const parts = work.length === 0 ? [] : await Promise.all(work)
  return { spec: parts.find((part) => part.spec)?.spec ?? spec, ops: parts.flatMap(({ ops = [] }) => ops) }
}

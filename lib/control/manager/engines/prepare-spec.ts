/** Before a spec is stored: checks its namespace's isolation rules and lets the features check and prepare it. */

import { rejectUnsent } from '../../../model/spec/checks/check-files.js'
import type { ControlDeps } from '../api/deps.js'
import { rejectDisallowedSpec } from '../api/namespace-policy.js'
import type { PreparedSpec, SpecWrite } from '../feature.js'
import { rejectUnsupportedOnRemote } from './reject-remote.js'

export async function prepareSpec({ store, features }: ControlDeps, write: SpecWrite): Promise<PreparedSpec> {
  const [view, { spec, context }] = [store.view(), write]
  const isRetry = view.outcomeOf(context.requestId) !== undefined
  /** The client must already have uploaded any local files that the spec refers to. */
  rejectUnsent(spec.task)
  if (!isRetry) {
    // Check this first. The isolation error would advise allowing `drivers`, which permits processes on the hosts but still no
    // remote driver.
    rejectUnsupportedOnRemote(view, context.namespace, spec)
    rejectDisallowedSpec(view, context.namespace, spec)
  }
  for (const feature of features().all) feature.checkSpec?.(write)
  // A retried request must get its first outcome, even if the registry has gone since.
  const work = isRetry ? [] : features().all.flatMap((feature) => feature.prepareSpec?.(write) ?? [])
  const parts = work.length === 0 ? [] : await Promise.all(work)
  return { spec: parts.find((part) => part.spec)?.spec ?? spec, ops: parts.flatMap(({ ops = [] }) => ops) }
}

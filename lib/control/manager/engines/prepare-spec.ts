/** Before a spec is stored: checks its namespace's isolation rules and lets the features check and prepare it. */

import { abilitiesOf, driverOf } from '../../../model/nodes/driver-abilities.js'
import { remoteAbilitiesIn } from '../../../model/nodes/driver-status.js'
import { rejectUnsent } from '../../../model/spec/checks/check-files.js'
import { remoteDriverViolations } from '../../../model/spec/remote-needs.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import { invalidSpecError } from '../../../model/validate.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { ControlDeps } from '../api/deps.js'
import { rejectDisallowedSpec } from '../api/namespace-policy.js'
import type { PreparedSpec, SpecWrite } from '../feature.js'

export async function prepareSpec({ store, features }: ControlDeps, write: SpecWrite): Promise<PreparedSpec> {
  const view = store.view()
  const { spec, context } = write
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

/**
 * A `remote` driver runs tasks outside the node's own host, and supports only some settings.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC
 */
function rejectUnsupportedOnRemote(view: StoreView, namespace: string, spec: ServiceSpec): void {
  const driver = driverOf(spec.task)
  // Only a driver that is not built in (`isAssumed`) can be remote. The nodes that have it report what it supports.
  const abilities = abilitiesOf(driver).isAssumed ? remoteAbilitiesIn(view.nodes(), driver) : undefined
  if (abilities === undefined) return
  const others = Array.from(view.servicesIn(namespace), (service) => service.spec)
  const [first] = remoteDriverViolations(spec, abilities, others, inNamespace(namespace))
  if (first !== undefined) throw invalidSpecError(first.path, first.why, undefined)
}

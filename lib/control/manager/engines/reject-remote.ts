/**
 * Rejects, on the leader, a spec with settings that its `remote` driver does not support. Such a driver runs tasks outside the
 * node's own host.
 */

import { abilitiesOf, driverOf } from '../../../model/nodes/driver-abilities.js'
import { remoteAbilitiesIn } from '../../../model/nodes/driver-status.js'
import { remoteDriverViolations } from '../../../model/spec/remote-needs.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import { invalidSpecError } from '../../../model/validate.js'
import type { StoreView } from '../../../protocol/store/view.js'

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function rejectUnsupportedOnRemote(view: StoreView, namespace: string, spec: ServiceSpec): void {
  const driver = driverOf(spec.task)
  // Only a driver that is not built in (`isAssumed`) can be remote. The nodes that have it report what it supports.
  const abilities = abilitiesOf(driver).isAssumed ? remoteAbilitiesIn(view.nodes(), driver) : undefined
  if (abilities === undefined) return
  const others = Array.from(view.servicesIn(namespace), (service) => service.spec)
  const [first] = remoteDriverViolations(spec, abilities, others, inNamespace(namespace))
  if (first !== undefined) throw invalidSpecError(first.path, first.why, undefined)
}

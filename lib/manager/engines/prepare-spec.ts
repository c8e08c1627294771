/** Before a spec is stored: checks its namespace's wall and the secrets of its routes, pins its image, and finds the volumes that an engine has already. */

import { refuseUnsent } from '../../model/check-files.js'
import type { ServiceSpec } from '../../model/service.js'
import type { Op } from '../../store/command.js'
import type { CallContext } from '../control/handlers.js'
import { refuseClosedSpec } from '../control/wall.js'
import type { ControlWorld } from '../control/world.js'
import { certificateWorld, refuseBadCertificates } from '../http/certificates.js'
import { refuseBadUsers } from '../http/users.js'
import { adoptVolumes, plannedIn } from '../volumes/adopt.js'
import { type ImageWorld, type PinCall, pinImage } from './pin-image.js'
import { refuseRemoteLacks } from './refuse-remote.js'

export interface PreparedSpec {
  readonly spec: ServiceSpec
  /** Operations to submit with the spec. */
  readonly adopted: readonly Op[]
}

export async function prepareSpec(
  world: ImageWorld & Pick<ControlWorld, 'clock'>,
  service: string,
  given: ServiceSpec,
  head: CallContext & PinCall,
): Promise<PreparedSpec> {
  const view = world.store.view()
  refuseUnsent(given.task)
  if (view.outcomeOf(head.requestId) === undefined) {
    // First, because the wall would advise opening `drivers`. That allows processes on the hosts, and still no remote driver.
    refuseRemoteLacks(view, head.namespace, given)
    refuseClosedSpec(view, head.namespace, given)
  }
  if (given.routes !== undefined) refuseBadCertificates(certificateWorld(world), service, given, head.namespace)
  if (given.routes !== undefined) refuseBadUsers(certificateWorld(world), given.routes, head.namespace)
  // A retried request must get its first outcome, even if the registry has gone since.
  if (given.task.image === undefined || view.outcomeOf(head.requestId) !== undefined) return { spec: given, adopted: [] }
  const [spec, adopted] = await Promise.all([
    pinImage(world, given, head),
    given.task.mounts === undefined ? [] : adoptVolumes(view, world.engines, [plannedIn(view, head.namespace, service, given)]),
  ])
  return { spec, adopted }
}

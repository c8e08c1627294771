/** Before a spec is stored: checks its certificates, pins its image, and finds the volumes that an engine has already. */
import type { CallHead } from '../../api/control.js'
import type { Op } from '../../model/command.js'
import { resolveServiceSpec } from '../../model/resolve-service.js'
import type { ServiceSpec } from '../../model/service.js'
import { boundVolumesOf } from '../../model/volume.js'
import type { View } from '../../store/view.js'
import type { ControlWorld } from '../control/world.js'
import { certificateWorld, refuseBadCertificates } from '../http/certificates.js'
import { type Engines, lookUpMs } from './engines.js'
import { type ImageWorld, pinImage } from './pin-image.js'

export interface PreparedSpec {
  readonly spec: ServiceSpec
  /** Operations to submit with the spec. */
  readonly adopted: readonly Op[]
}

export async function prepareSpec(
  world: ImageWorld & Pick<ControlWorld, 'clock'>,
  service: string,
  given: ServiceSpec,
  head: CallHead,
): Promise<PreparedSpec> {
  const view = world.store.view()
  if (given.routes !== undefined) refuseBadCertificates(certificateWorld(world), service, given)
  // A retried request must get its first outcome, even if the registry has gone since.
  if (given.task.image === undefined || view.outcomeOf(head.requestId) !== undefined) return { spec: given, adopted: [] }
  const [spec, adopted] = await Promise.all([
    pinImage(world, given, head.deadlineMs),
    adoptVolumes(view, world.engines, service, given),
  ])
  return { spec, adopted }
}

/** If several nodes have a volume of the same name, a node that meets the constraints wins, then a manager, then the lowest id. */
async function adoptVolumes(view: View, engines: Engines, service: string, spec: ServiceSpec): Promise<readonly Op[]> {
  if (spec.task.mounts === undefined) return []
  const { resolved } = resolveServiceSpec(spec)
  const inSlot = (slot: number): readonly string[] => boundVolumesOf(resolved, service, slot)
  if ([1, Math.max(1, resolved.mode.replicas)].flatMap(inSlot).every((name) => view.volume(name) !== undefined)) return []
  // The numbers in a name are the slots that it could belong to. This also finds the volumes of slots that scaling adds later.
  const isMounted = (name: string): boolean =>
    ['1', ...(name.match(/\d+/g) ?? [])].some((slot) => inSlot(Number(slot)).includes(name))
  const nodes = [...new Set([...engines.nodes(resolved.placement.constraints), ...engines.nodes()])]
  return (await engines.askAll(nodes, 'listVolumes', {}, lookUpMs)).flatMap(({ node, answer }) =>
    answer
      .filter(({ name }) => view.volume(name) === undefined && isMounted(name))
      .map(({ name, isOnNodeDisk }): Op => ({ op: 'volume.adopt', name, ...(isOnNodeDisk && { node: node.id }) })),
  )
}

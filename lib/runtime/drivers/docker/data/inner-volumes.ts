/**
 * Finds the "inner" volumes of a volume transfer. If an image declares a VOLUME inside another mount, the replica (slot) has a
 * separate volume there, whose data must be copied together with that mount.
 */
import { randomUUID } from 'node:crypto'
import { scopedOf } from '../../../../model/tenants/scope.js'
import type { DataPlace } from '../../engine-data.js'
import type { Engine } from '../engine.js'
import { chooseVolumes, volumesOfSlot } from '../slot-volumes.js'

/**
 * Maps each inner path, as `LOCATION_INDEX/PATH`, to the volume that the slot's next container would get. For a write, a missing
 * volume is created. For a read it is left out, because the slot has not run here.
 */
export async function innerVolumesOf(
  { engine, node, cluster }: { readonly engine: Engine; readonly node: string; readonly cluster: string },
  locations: readonly DataPlace[],
  access: 'read' | 'write',
  signal: AbortSignal,
): Promise<ReadonlyMap<string, string>> {
  const volumes = new Map<string, string>()
  for (const [index, location] of locations.entries()) {
    for (const inner of location.inner ?? []) {
      const owner = { ...scopedOf(inner), cluster, node, slot: inner.slot }
      const all = await volumesOfSlot(engine, owner, signal)
      // A retired volume is a former volume of the replica. It is kept for a while, but no task gets it again.
      const ofSlot = all.filter(({ Name }) => !inner.retired?.includes(Name))
      // A retired volume may have the name that an earlier transfer chose.
      const id = ofSlot.length === all.length ? inner.slot : `${inner.slot}-${randomUUID().slice(0, 8)}`
      // Choose as for a new container: the slot's existing volume for this path in the container, or else a new name.
      const [attached] = chooseVolumes({ id }, owner, [inner.path], ofSlot, [])
      const isNew = !ofSlot.some(({ Name }) => Name === attached?.name)
      if (attached === undefined || (isNew && access === 'read')) continue
      if (isNew) await engine.call('POST', '/volumes/create', { body: { Name: attached.name, Labels: attached.labels }, signal })
      // `below` is the path relative to the location. The key has one character for each of its bytes.
      volumes.set(`${index}/${Buffer.from(inner.below).toString('latin1')}`, attached.source)
    }
  }
  return volumes
}

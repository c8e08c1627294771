/** Finds the slots' volumes that lie inside the places of a transfer. */
import { scopedOf } from '../../../../model/tenants/scope.js'
import type { DataPlace } from '../../engine-data.js'
import type { Engine } from '../engine.js'
import { chooseVolumes, volumesOfSlot } from '../slot-volumes.js'

/**
 * By its path in the mirror, the volume that the slot's next container would get. For a write, a missing volume is created. For a
 * read it is left out, because the slot has not run here.
 */
export async function innerVolumesOf(
  { engine, node, cluster }: { readonly engine: Engine; readonly node: string; readonly cluster: string },
  places: readonly DataPlace[],
  access: 'read' | 'write',
  signal: AbortSignal,
): Promise<ReadonlyMap<string, string>> {
  const volumes = new Map<string, string>()
  for (const [index, place] of places.entries()) {
    for (const inner of place.inner ?? []) {
      const owner = { ...scopedOf(inner), cluster, node, slot: inner.slot }
      const ofSlot = await volumesOfSlot(engine, owner, signal)
      const [held] = chooseVolumes({ id: inner.slot }, owner, [inner.path], ofSlot, [])
      const isNew = !ofSlot.some(({ Name }) => Name === held?.name)
      if (held === undefined || (isNew && access === 'read')) continue
      if (isNew) await engine.call('POST', '/volumes/create', { body: { Name: held.name, Labels: held.labels }, signal })
      volumes.set(`${index}/${Buffer.from(inner.below).toString('latin1')}`, held.source)
    }
  }
  return volumes
}

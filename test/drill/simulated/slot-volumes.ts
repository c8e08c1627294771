/** An image's own VOLUME in a pretended engine. It follows `lib/runtime/drivers/docker/slot-volumes`, whose choice of a volume it uses. */
import { volumeLabel } from '../../../lib/runtime/drivers/docker/labels.js'
import { chooseVolumes, type HeldVolume } from '../../../lib/runtime/drivers/docker/slot-volumes.js'
import type { Assigned } from '../../../lib/runtime/drivers/driver.js'
import type { EngineStoreHost, SlotVolume } from '../../../lib/runtime/drivers/engine-store.js'
import { type Container, type Engine, isRunning } from './engine.js'

/** @param wanted The containers that are no leftovers. */
export function chooseSlotVolume(
  engine: Engine,
  task: Assigned,
  { cluster, node }: EngineStoreHost,
  paths: readonly string[],
  wanted: readonly Container[],
): HeldVolume | undefined {
  const slot = `${task.service}.${task.slot}`
  const ofSlot = [...engine.data].flatMap(([Name, { id, labels }]) =>
    labels?.[volumeLabel.slot] === slot ? { Name, Labels: labels, CreatedAt: new Date(id).toISOString() } : [],
  )
  const mount = { Type: 'volume', Source: '', Destination: '', Mode: '', RW: true, Propagation: '' }
  const running = wanted.filter(isRunning).map(({ source = '' }) => ({ Mounts: [{ ...mount, Name: source }] }))
  return chooseVolumes(task, { cluster, node, slot }, paths, ofSlot, running)[0]
}

/** After a start-first exchange, the slot keeps the volume of the container that still runs. */
export function dropSuperseded(engine: Engine, { service, slot, source = '' }: Container): void {
  if (engine.data.get(source)?.labels === undefined) return
  if ([...engine.containers].some((other) => other.service === service && other.slot === slot && isRunning(other)))
    engine.removeVolume(source)
}

export function listSlotVolumes(engine: Engine): readonly SlotVolume[] {
  return [...engine.data].flatMap(([name, { labels }]) => {
    const [service, slot] = labels?.[volumeLabel.slot]?.split('.') ?? []
    return service === undefined ? [] : { name, service, slot: Number(slot) }
  })
}

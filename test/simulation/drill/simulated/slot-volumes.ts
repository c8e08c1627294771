/**
 * Simulates slot volumes: the volumes that each replica gets for the VOLUME paths of its image. It follows
 * `lib/runtime/drivers/docker/slot-volumes`, and uses the real code to choose a volume.
 */
import { databaseMarkers } from '../../../../lib/model/data/database-markers.js'
import { volumeLabel } from '../../../../lib/runtime/drivers/docker/labels.js'
import { type AttachedVolume, chooseVolumes } from '../../../../lib/runtime/drivers/docker/slot-volumes.js'
import type { Assigned } from '../../../../lib/runtime/drivers/driver.js'
import type { EngineStore, EngineStoreHost, SlotVolume } from '../../../../lib/runtime/drivers/engine-store.js'
import { type Container, type Engine, isRunning } from './engine.js'
import type { Site } from './site.js'

/** @param wanted The containers of current tasks, as opposed to leftovers. */
export function chooseSlotVolume(
  engine: Engine,
  task: Assigned,
  { cluster, node }: EngineStoreHost,
  paths: readonly string[],
  wanted: readonly Container[],
): AttachedVolume | undefined {
  const slot = `${task.service}.${task.slot}`
  const ofSlot = [...engine.data].flatMap(([Name, { id, labels }]) =>
    labels?.[volumeLabel.slot] === slot ? { Name, Labels: labels, CreatedAt: new Date(id).toISOString() } : [],
  )
  const mount = { Type: 'volume', Source: '', Destination: '', Mode: '', RW: true, Propagation: '' }
  const running = wanted.filter(isRunning).map(({ source = '' }) => ({ Mounts: [{ ...mount, Name: source }] }))
  return chooseVolumes(task, { cluster, node, slot }, paths, ofSlot, running)[0]
}

/** After a start-first update, removes this container's volume if another container of the slot still runs. */
export function dropSuperseded(engine: Engine, { service, slot, source = '' }: Container): void {
  if (engine.data.get(source)?.labels === undefined) return
  if ([...engine.containers].some((other) => other.service === service && other.slot === slot && isRunning(other)))
    engine.removeVolume(source)
}

export function listSlotVolumes(engine: Engine): readonly SlotVolume[] {
  return [...engine.data].flatMap(([name, { labels }]) => {
    const [service, slot] = labels?.[volumeLabel.slot]?.split('.') ?? []
    return service === undefined ? [] : { name, service, slot: Number(slot), path: labels?.[volumeLabel.path] ?? '' }
  })
}

/**
 * Handles the leader's requests to list and inspect slot volumes.
 * @param recorded Called when the leader lists them. From then on it tracks them, and the node deletes none itself.
 */
export function slotCallsOf(sim: Site, engine: Engine, cluster: string, recorded: () => void): EngineStore['slots'] & {} {
  return () => ({
    async findSlotVolumes({ slot }) {
      recorded()
      const volumes = listSlotVolumes(engine).filter(
        (each) => (slot ?? `${each.service}.${each.slot}`) === `${each.service}.${each.slot}`,
      )
      return volumes.map(({ path = '', ...volume }) => {
        const { id = 0, labels, cluster: owner } = engine.data.get(volume.name) ?? {}
        const users = [...engine.containers].flatMap(({ source, task }) => (source === volume.name ? task : []))
        return {
          ...volume,
          path,
          isAnonymous: labels?.[volumeLabel.anonymous] !== undefined,
          isOurs: owner === cluster,
          createdAtMs: id,
          users,
        }
      })
    },
    lookAtVolumes: async ({ names }) =>
      names.map((name) => {
        const data = engine.data.get(name)
        if (data === undefined || data.isEmpty) return { state: data === undefined ? 'missing' : 'empty' }
        const isDatabase = sim.files.get(data.content)?.some((file) => databaseMarkers.includes(file))
        return { state: 'data', sizeBytes: data.sizeBytes ?? 1e6, diskBytes: 1e9, ...(isDatabase && { database: '' }) }
      }),
    holdVolumes: async () => null,
    noteRetired: async () => null,
  })
}

/**
 * Handles the leader's requests about images and volumes for a simulated container engine. Builds and registry logins are not
 * simulated.
 */
import { createHash } from 'node:crypto'
import { SkeinError } from '../../../../lib/base/errors.js'
import { isPath } from '../../../../lib/model/data/volume.js'
import type { DataInspection, EngineStore, EngineStoreHost } from '../../../../lib/runtime/drivers/engine-store.js'
import { type Engine, isRunning } from './engine.js'
import type { Site } from './site.js'
import { listSlotVolumes } from './slot-volumes.js'

export function engineStoreOf(sim: Site, engine: Engine, { cluster, node }: EngineStoreHost): EngineStore {
  const unused = (): never => {
    throw new Error('the shop needs no such call')
  }
  // Describes a volume or host path. `mark` changes when it is recreated, and `isOurs` means that this cluster created the
  // volume. `writers` are the running tasks that use it under another node id.
  const inspect = (source: string): DataInspection => {
    const data = engine.data.get(source)
    const foreign = [...engine.containers].filter((each) => each.node !== node && each.source === source && isRunning(each))
    const writers = foreign.map(({ task }) => task)
    if (data === undefined) return { state: 'missing', mark: '', isEmpty: true, isOurs: false, writers }
    const isOurs = !isPath(source) && data.cluster === cluster
    return { state: 'present', mark: `id:${data.id}`, isEmpty: isPath(source) && data.isEmpty, isOurs, writers }
  }
  const calls: EngineStore['calls'] = {
    findImage: async ({ image }) =>
      engine.images.has(`${image}@${digestOf(image)}`) ? { id: digestOf(`id of ${image}`), digest: digestOf(image) } : {},
    askRegistry: async ({ image }) =>
      sim.reachesRegistry(engine.host)
        ? { type: 'found', digest: digestOf(image) }
        : { type: 'unreachable', why: 'connection refused' },
    inspectData: async ({ sources }) => sources.map(inspect),
    listVolumes: async () =>
      [...engine.data]
        .filter(([name, { labels }]) => !isPath(name) && labels === undefined)
        .map(([name, data]) => ({
          name,
          driver: 'local',
          mountpoint: name,
          labels: {},
          isOnNodeDisk: true,
          isOurs: data.cluster === cluster,
          identity: String(data.id),
        })),
    listSlotVolumes: async () => listSlotVolumes(engine),
    pruneImages: async () => ({ isDone: true }),
    checkHost: async () => [],
    isInsecure: async () => false,
    removeVolume: async ({ name }) => {
      if (!engine.removeVolume(name))
        throw new SkeinError('ERR_SKEIN_PRECONDITION', `volume ${name} is in use`, { what: 'volume' })
      return null
    },
    checkLogin: unused,
    startBuild: unused,
    feedBuild: unused,
    readBuild: unused,
    readBuilt: unused,
    endBuild: unused,
  }
  const disk: EngineStore['disk'] = () => ({
    measureData: async () => ({
      data: [...engine.data].flatMap(([source, { sizeBytes }]) =>
        sizeBytes === undefined ? [] : { source, sizeBytes, writers: [] },
      ),
      fillers: [],
    }),
    noteCopy: async () => null,
  })
  return { calls, disk, connect: () => undefined }
}

export function digestOf(text: string): string {
  return `sha256:${createHash('sha256').update(text).digest('hex')}`
}

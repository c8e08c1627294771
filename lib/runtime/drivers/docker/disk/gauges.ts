/**
 * Measures the two things that the engine's disk can run out of: bytes and inodes. Inodes are converted to bytes, so that
 * `DiskGuard`, which stops tasks that fill the disk, can apply the same rules to both. A tree is the directory of a volume or
 * bind mount.
 */
import { statfs } from 'node:fs/promises'
import { limitConcurrency } from '../../../../base/async/limit-concurrency.js'
import { isPath } from '../../../../model/data/volume.js'
import type { Engine } from '../engine.js'
import { diskSpaceAt } from './reserve.js'
import type { DiskSpace } from './rules.js'
import { canWalk, type DataSizes, type DataTree, deletedBytesOf, sizeOfLayer, sizeOfTree, sizesByEngine } from './sizes.js'
import type { DiskWriter } from './writers.js'

export interface DiskGauge {
  /** Undefined if the peer cannot tell. */
  diskSpaceAt(path: string): Promise<DiskSpace | undefined>
  /** Measures the trees, and what the containers hold outside their mounts, whatever it costs. Never rejects. */
  measure(trees: readonly DataTree[], containers: readonly DiskWriter[]): Promise<DataSizes>
}

const walksAtOnceMax = 4
/** One inode counts as this many bytes, which is ext4's default ratio. */
const inodeBytes = 16 * 1_024

export function byteGauge(engine: Engine, signal: AbortSignal): DiskGauge {
  const ofContainer = async ({ container, logDir, pids }: DiskWriter): Promise<DataSizes> => {
    const layerBytes = await sizeOfLayer(engine, container, signal)
    if (layerBytes === undefined) return new Map()
    const logs = { source: container, path: logDir }
    if (!(await canWalk(logs))) return new Map([[container, layerBytes]])
    const logBytes = (await sizeOfTree(logs, signal)).get(container) ?? 0
    return new Map([[container, layerBytes + logBytes + (await deletedBytesOf(pids(), logDir))]])
  }
  return {
    diskSpaceAt,
    measure(trees, containers) {
      const limit = limitConcurrency(walksAtOnceMax)
      let byEngine: Promise<DataSizes> | undefined
      const ofTree = async (tree: DataTree): Promise<DataSizes> => {
        if (isPath(tree.source) || (await canWalk(tree))) return await limit(() => sizeOfTree(tree, signal))
        byEngine ??= sizesByEngine(engine, signal)
        const sizeBytes = (await byEngine).get(tree.source)
        return new Map(sizeBytes === undefined ? [] : [[tree.source, sizeBytes]])
      }
      return merged([...trees.map(ofTree), ...containers.map((each) => limit(() => ofContainer(each)))])
    },
  }
}

/** The engine's API does not count files, so this gauge works only if the peer runs as root. */
export function inodeGauge(signal: AbortSignal): DiskGauge {
  return {
    async diskSpaceAt(path) {
      const disk = await statfs(path).catch(() => undefined)
      return disk?.files ? { freeBytes: disk.ffree * inodeBytes, totalBytes: disk.files * inodeBytes } : undefined
    },
    measure(trees, containers) {
      const limit = limitConcurrency(walksAtOnceMax)
      const layers = containers.flatMap(({ container, layerDir }) => (layerDir ? { source: container, path: layerDir } : []))
      const unit = { flag: '--inodes', bytes: inodeBytes }
      return merged([...trees, ...layers].map((tree) => limit(() => sizeOfTree(tree, signal, unit))))
    },
  }
}

async function merged(parts: readonly Promise<DataSizes>[]): Promise<DataSizes> {
  return new Map((await Promise.all(parts)).flatMap((sizes) => [...sizes]))
}

/**
 * Describes a container of a tenant (a namespace other than `default`) for the code that keeps it from filling the disk: its
 * writable volumes and paths ("trees"), its layer and log directories, how much it has written, and how to kill it.
 */
import { join } from 'node:path'
import type Dockerode from 'dockerode'
import { isOnNodeDisk } from '../../../../model/data/volume.js'
import { legacyTaskText } from '../../../../model/legacy-text/tasks.js'
import type { Assigned } from '../../driver.js'
import { processesOf, writtenBytesOf } from '../container-usage.js'
import type { Engine } from '../engine.js'
import { type DataTree, isOnOtherDisk } from './sizes.js'

export interface WatchedUnit {
  /** Undefined until the container has started. */
  readonly pid: number | undefined
  evict(reason: string): Promise<void>
}

export interface DiskWriter {
  readonly task: Pick<Assigned, 'id' | 'service' | 'spec'>
  readonly container: string
  readonly trees: readonly DataTree[]
  /** The trees that are not known to be on another disk than the engine's. */
  readonly guarded: readonly DataTree[]
  readonly logDir: string
  /** Undefined if the engine does not name it, as with containerd's image store. */
  readonly layerDir: string | undefined
  /** The container's id, which stands for its own layer, and the sources of `trees`. */
  readonly sources: readonly string[]
  /** Undefined if the peer cannot tell, as after the container's end. */
  writtenBytes(): number | undefined
  pids(): readonly string[]
  /** Kills the container, and gives the reason to its task. */
  kill(): Promise<void>
  hasEnded: boolean
}

/** @param root The engine's directory. */
export async function writerOf(
  engine: Engine,
  root: string,
  input: Assigned,
  container: string,
  unit: WatchedUnit,
): Promise<DiskWriter> {
  const { id, service, spec } = input
  const { Mounts, GraphDriver } = await engine.read<Dockerode.ContainerInspectInfo>(`/containers/${container}/json`)
  // Watch only bind mounts with `createSource`. Any other host path may be huge, and have other writers.
  const isCreated = (target: string) =>
    spec.mounts?.some((each) => each.type === 'bind' && each.createSource && each.target === target)
  const isRemote = (target: string) =>
    spec.mounts?.some((each) => each.type === 'volume' && each.target === target && !isOnNodeDisk(each))
  const trees = Mounts.filter(({ Destination }) => !isRemote(Destination)).flatMap(
    ({ RW, Name, Source: path, Destination }): DataTree[] => {
      // Older engines mount a directory of a volume by its path.
      const [, top = path, volume = Name] = /^(.*\/volumes\/([^/]+)\/_data)\//.exec(path) ?? []
      return RW && (volume || isCreated(Destination)) ? [{ source: volume || path, path: top }] : []
    },
  )
  const elsewhere = await Promise.all(trees.map(({ path }) => isOnOtherDisk(path, root)))
  return {
    task: { id, service, spec },
    container,
    trees,
    guarded: trees.filter((_, at) => !elsewhere[at]),
    logDir: join(root, 'containers', container),
    layerDir: (GraphDriver as { Data?: { UpperDir?: string } } | undefined)?.Data?.UpperDir,
    sources: [container, ...trees.map(({ source }) => source)],
    writtenBytes: sumOfRises(() => (unit.pid === undefined ? 0 : writtenBytesOf(container, unit.pid))),
    pids: () => (unit.pid === undefined ? [] : processesOf(container, unit.pid)),
    kill: () => unit.evict(legacyTaskText({ code: 'filled-disk' })),
    hasEnded: false,
  }
}

/** The metric falls when the kernel frees the page cache, which must not hide the writes that were seen before. */
function sumOfRises(read: () => number | undefined): () => number | undefined {
  let [last, sum] = [0, 0]
  return () => {
    const now = read()
    if (now === undefined) return undefined
    sum += Math.max(0, now - last)
    last = now
    return sum
  }
}

/** The containers of tenants on this node, and the places that each may write. */
import type Dockerode from 'dockerode'
import { limited } from '../../../base/limited.js'
import { isPath } from '../../../model/volume.js'
import type { Assigned } from '../../driver.js'
import type { Engine } from '../engine.js'
import { canWalk, type Sizes, sizeOfLayer, sizeOfTree, sizesByEngine, type Tree } from './sizes.js'

export interface Writer {
  readonly task: Pick<Assigned, 'id' | 'service' | 'spec'>
  readonly container: string
  readonly trees: readonly Tree[]
  /** The container's id, which stands for its own layer, and the sources of `trees`. */
  readonly sources: readonly string[]
  /** Kills the container, and gives the reason to its task. */
  kill(): Promise<void>
  hasEnded: boolean
}

export async function writerOf(engine: Engine, given: Assigned, container: string, kill: Writer['kill']): Promise<Writer> {
  const { id, service, spec } = given
  const { Mounts } = await engine.read<Dockerode.ContainerInspectInfo>(`/containers/${container}/json`)
  // Any other path of the host may be huge, and have other writers.
  const isCreated = (target: string) =>
    spec.mounts?.some((each) => each.type === 'bind' && each.createSource && each.target === target)
  const trees = Mounts.flatMap(({ RW, Name, Source: path, Destination }): Tree[] => {
    // Older engines mount a directory of a volume by its path.
    const [, root = path, volume = Name] = /^(.*\/volumes\/([^/]+)\/_data)\//.exec(path) ?? []
    return RW && (volume || isCreated(Destination)) ? [{ source: volume || path, path: root }] : []
  })
  const sources = [container, ...trees.map(({ source }) => source)]
  return { task: { id, service, spec }, container, trees, sources, kill, hasEnded: false }
}

const walksAtOnceMax = 4

/** Measures now, whatever it costs. Never rejects. */
export async function measureAll(
  engine: Engine,
  trees: readonly Tree[],
  containers: readonly string[],
  signal: AbortSignal,
): Promise<Sizes> {
  const inTurn = limited(walksAtOnceMax)
  let byEngine: Promise<Sizes> | undefined
  const ofTree = async (tree: Tree): Promise<Sizes> => {
    if (isPath(tree.source) || (await canWalk(tree))) return await inTurn(() => sizeOfTree(tree, signal))
    byEngine ??= sizesByEngine(engine, signal)
    const sizeBytes = (await byEngine).get(tree.source)
    return new Map(sizeBytes === undefined ? [] : [[tree.source, sizeBytes]])
  }
  const parts = await Promise.all([
    ...Array.from(new Map(trees.map((tree) => [tree.source, tree])).values(), ofTree),
    ...containers.map((container) => inTurn(() => sizeOfLayer(engine, container, signal))),
  ])
  return new Map(parts.flatMap((sizes) => [...sizes]))
}

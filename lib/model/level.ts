/**
 * The level of a cluster: which commands and fields its managers may write to the log, because all of them understand them. It only rises.
 * A manager that is too old for it would apply the same log to other tables, so it is kept out.
 */
import { SkeinError } from '../base/errors.js'
import { releaseLevel, releaseVersion } from '../base/version.js'
import type { Cluster } from './cluster.js'
import type { Op } from './command.js'
import type { Node } from './node.js'
import { levelOfSpec } from './spec-level.js'

/** What a peer runs, and up to which level it understands a cluster. */
export interface Software {
  readonly version: string
  readonly level: number
}

export const ownSoftware: Software = { version: releaseVersion, level: releaseLevel }

/** Release 0.1.0 says nothing of itself. */
const firstSoftware: Software = { version: '0.1.0', level: 1 }

/**
 * Label on a manager's record that keeps the cluster from rising above the level it names, so that the older release can be put back. A
 * label, since managers of every release replicate those.
 */
export const holdLabel = 'skein.hold-level'

export function softwareOf({ description }: Pick<Node, 'description'>): Software | undefined {
  return description === undefined ? undefined : (description.software ?? firstSoftware)
}

/** Absent until it rose for the first time. */
export function levelOf(cluster: Pick<Cluster, 'level'> | undefined): number {
  return cluster?.level ?? 1
}

/** What a node's record says that matters here. */
type Candidate = Pick<Node, 'name' | 'role' | 'labels' | 'description'> & Partial<Pick<Node, 'becoming'>>

export type LevelFinding =
  /** All managers understand `level`, which is higher than the cluster's. */
  | { readonly type: 'rise'; readonly level: number }
  /** It stays where it is, as long as these managers' records say what they do; none: nothing newer is known. */
  | { readonly type: 'stay'; readonly level: number; readonly because: readonly LevelObstacle[] }

export interface LevelObstacle {
  /** The manager's name. */
  readonly name: string
  /** `unknown`: it has not registered yet and may understand more. */
  readonly why: 'older' | 'held' | 'unknown'
  readonly version: string | undefined
}

/** Whether the level may rise. Nodes that are about to be managers count: they may be ones at any moment. */
export function findLevel(cluster: Pick<Cluster, 'level'> | undefined, nodes: Iterable<Candidate>): LevelFinding {
  const now = levelOf(cluster)
  let highest = releaseLevel
  const because: LevelObstacle[] = []
  for (const node of nodes) {
    if (node.role !== 'manager' && node.becoming !== 'manager') continue
    const software = softwareOf(node)
    const held = Number(node.labels[holdLabel] ?? Number.POSITIVE_INFINITY)
    const understood = software?.level ?? 1
    highest = Math.min(highest, understood, Number.isNaN(held) ? now : held)
    const why = software === undefined ? 'unknown' : understood <= now ? 'older' : held <= now ? 'held' : undefined
    if (why !== undefined && now < releaseLevel) because.push({ name: node.name, why, version: software?.version })
  }
  return highest > now ? { type: 'rise', level: highest } : { type: 'stay', level: now, because }
}

/** The level that an operation needs; the others are understood by all releases. */
const levelNeeded: { readonly [Name in Op['op']]?: number } = {
  'service.restart': 2,
  'service.write': 2,
}

/**
 * Why these operations may not enter the log yet: a manager that does not know them would skip them and have other tables from then on.
 * `isPassing`: the managers are only not known to understand them, as in the first moments of a cluster.
 */
export function refuseAbove(
  cluster: Cluster | undefined,
  nodes: Iterable<Node>,
  ops: readonly Op[],
): { readonly error: SkeinError<'ERR_SKEIN_PRECONDITION'>; readonly isPassing: boolean } | undefined {
  const needed = ops.reduce((level, op) => Math.max(level, levelNeeded[op.op] ?? 1, 'spec' in op ? levelOfSpec(op.spec) : 1), 1)
  if (needed <= levelOf(cluster)) return undefined
  const finding = findLevel(cluster, nodes)
  const because = finding.type === 'stay' ? finding.because : []
  const names = because.map(({ name, why, version }) => `${name} (${why === 'held' ? 'held by an operator' : (version ?? why)})`)
  const words = `this needs every manager to understand level ${needed}, and the cluster is at level ${levelOf(cluster)}; upgrade or release ${names.join(', ') || 'the managers'}, then try again`
  const error = new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'level' })
  return { error, isPassing: because.every(({ why }) => why === 'unknown') }
}

/** @param version the wire version agreed with it: no higher than the level that it understands */
export function refuseOldManager(
  cluster: Cluster | undefined,
  version: number,
): SkeinError<'ERR_SKEIN_WIRE_VERSION'> | undefined {
  const level = levelOf(cluster)
  if (version >= level) return undefined
  const words = `this manager's release understands level ${version}, and the cluster is at level ${level}; start it with the release that the other managers run`
  return new SkeinError('ERR_SKEIN_WIRE_VERSION', words, { ours: level, theirs: version })
}

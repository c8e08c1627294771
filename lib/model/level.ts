/**
 * Feature levels let managers of different releases run together during an upgrade. A cluster's level defines which commands and
 * fields all managers support, and may therefore write to the Raft log. It only rises. A manager below the level is refused,
 * because it would build different state from the same log. `capabilities.ts` lists what each level adds.
 */

import { SkeinError } from '../base/errors.js'
import { minimumLevel, releaseLevel, releaseVersion } from '../base/version.js'
import type { ClusterRecord } from './cluster.js'
import type { Node, Software } from './nodes/node.js'
import { isRetiredManager } from './nodes/voting.js'

export const ownSoftware: Software = { version: releaseVersion, level: releaseLevel }

/** Assumed for a record without `software`, which release 0.1.0 has stored. */
const firstSoftware: Software = { version: '0.1.0', level: 1 }

/**
 * This label on a manager's record caps the cluster's level, so that a downgrade stays possible.
 * A label is used because managers of every release replicate labels.
 */
export const holdLabel = 'skein.hold-level'

/** The highest level that the node's label allows: Infinity without a label, and NaN if it is not a number. */
export function heldLevelOf({ labels }: Pick<Node, 'labels'>): number {
  return Number(labels[holdLabel] ?? Number.POSITIVE_INFINITY)
}

export function softwareOf({ description }: Pick<Node, 'description'>): Software | undefined {
  return description === undefined ? undefined : (description.software ?? firstSoftware)
}

/** The level that a node's release understands, or the first if the node has not registered yet. */
export function nodeLevelOf(node: Pick<Node, 'description'>): number {
  return softwareOf(node)?.level ?? 1
}

/** True if the node last ran a release below the minimum. It cannot connect until it is upgraded. */
export function isBelowMinimum(node: Pick<Node, 'description'> | undefined): boolean {
  return node?.description !== undefined && nodeLevelOf(node) < minimumLevel
}

/** The record has no `level` field until the level first rises. */
export function levelOf(cluster: Pick<ClusterRecord, 'level'> | undefined): number {
  return cluster?.level ?? 1
}

/** The fields of a node's record that decide the level. */
type Candidate = Pick<Node, 'name' | 'role' | 'labels' | 'description'> &
  Partial<Pick<Node, 'becoming' | 'state' | 'raftId'>> & {
    /** The role in Raft, as the API presents it. */
    readonly raft?: string | undefined
  }

export type LevelCheck =
  /** All managers understand `level`, which is higher than the cluster's. */
  | { readonly type: 'rise'; readonly level: number }
  /** The level stays because of the listed managers. The list is empty if this release knows no higher level. */
  | { readonly type: 'stay'; readonly level: number; readonly because: readonly LevelObstacle[] }

/** A node that prevents the cluster from raising its feature level. */
export interface LevelObstacle {
  /** The manager's name. */
  readonly name: string
  /** `unknown` means that the manager has not registered yet and may support a higher level. */
  readonly why: 'older' | 'held' | 'unknown'
  /** The manager's skein release. Undefined if it has not reported one. */
  readonly version: string | undefined
}

/**
 * Decides whether the level may rise. Nodes being promoted count too, because they may become managers at any moment. Of a manager
 * that is down and has no vote, only a hold counts.
 * @param voters Their Raft ids, if the nodes are stored records.
 */
export function findLevel(
  cluster: Pick<ClusterRecord, 'level'> | undefined,
  nodes: Iterable<Candidate>,
  voters: readonly number[] = [],
): LevelCheck {
  const now = levelOf(cluster)
  let highest = releaseLevel
  const because: LevelObstacle[] = []
  for (const node of nodes) {
    if (node.role !== 'manager' && node.becoming !== 'manager') continue
    const isRetired = isRetiredManager(node, voters) || (node.state === 'down' && node.raft === 'learner')
    const software = isRetired ? ownSoftware : softwareOf(node)
    const held = heldLevelOf(node)
    const understood = isRetired ? releaseLevel : nodeLevelOf(node)
    highest = Math.min(highest, understood, Number.isNaN(held) ? now : held)
    const why = software === undefined ? 'unknown' : understood <= now ? 'older' : held <= now ? 'held' : undefined
    if (why !== undefined && now < releaseLevel) because.push({ name: node.name, why, version: softwareOf(node)?.version })
  }
  return highest > now ? { type: 'rise', level: highest } : { type: 'stay', level: now, because }
}

/** @param version The wire version negotiated with the manager, which is at most the level that the manager supports. */
export function oldManagerRejection(
  cluster: ClusterRecord | undefined,
  version: number,
): SkeinError<'ERR_SKEIN_WIRE_VERSION'> | undefined {
  const level = levelOf(cluster)
  if (version >= level) return undefined
  const message = `this manager's release supports feature level ${version}, and the cluster is at level ${level}; start it with the release that the other managers run`
  return new SkeinError('ERR_SKEIN_WIRE_VERSION', message, { ours: level, theirs: version })
}

/**
 * Works out which nodes the Raft simulator can leave broken without losing the quorum. A configuration is a Raft membership. A
 * retired node has a corrupt log and never runs again.
 */
import type { Random } from '../../base/random.js'
import { shuffle } from '../../base/random.js'
import type { ConfState, RaftId } from '../../raft/core/state.js'
import { hasQuorum, votersOf } from './configurations.js'
import type { SimNode } from './sim-node.js'

/** Committed configurations by index, oldest first. */
export type ConfHistory = readonly { readonly index: number; readonly config: ConfState }[]

/**
 * The configurations still in play, from the oldest that a node could restart with to the newest. Undefined while any log has an
 * uncommitted change, because the next configuration is then unknown.
 */
export function configsInPlay(history: ConfHistory, nodes: readonly SimNode[]): readonly ConfState[] | undefined {
  const newest = history[history.length - 1]
  if (newest === undefined) return undefined
  let oldest = newest.index
  for (const { id, view, disk, isRetired } of nodes) {
    if (view.log.confIndexBefore(Number.POSITIVE_INFINITY) > newest.index) return undefined
    if (!isRetired && votersOf(newest.config).includes(id)) oldest = Math.min(oldest, disk.storage.snapshot().index)
  }
  return history.filter(({ index }, at) => (history[at + 1]?.index ?? index + 1) > oldest).map(({ config }) => config)
}

/** True if, without `node`, the nodes with intact logs still form a quorum of every configuration in play. */
export function canLose(node: SimNode, history: ConfHistory, nodes: readonly SimNode[]): boolean {
  const intact = new Set(nodes.filter((other) => other !== node && !other.isRetired).map(({ id }) => id))
  const configs = configsInPlay(history, nodes)
  return configs?.every((config) => hasQuorum(config, (id) => intact.has(id))) ?? false
}

/** A minimal set of intact nodes that is a quorum of every configuration in play. Undefined if unknown or if all are needed. */
export function chooseMinimalQuorum(
  random: Random,
  history: ConfHistory,
  nodes: readonly SimNode[],
): ReadonlySet<RaftId> | undefined {
  const configs = configsInPlay(history, nodes)
  if (configs === undefined) return undefined
  const core = new Set(nodes.filter(({ isRetired }) => !isRetired).map(({ id }) => id))
  const suffices = (): boolean => configs.every((config) => hasQuorum(config, (id) => core.has(id)))
  if (!suffices()) return undefined
  for (const { id } of shuffle(random, nodes)) {
    if (!core.delete(id)) continue
    if (!suffices()) core.add(id)
  }
  return core.size < nodes.length ? core : undefined
}

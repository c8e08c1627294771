/**
 * Plays the human operator in the Raft simulator, who replaces a "retired" node: one that is permanently gone because its log was
 * damaged. The change type `l` adds a learner, `v` makes a voter, and `r` removes a member.
 */
import type { ConfChange, ConfState, RaftId } from '../../raft/core/state.js'
import { isJoint, membersOf } from './configurations.js'

/** What an operator knows of a node. */
export interface OperatedNode {
  readonly id: RaftId
  readonly isUp: boolean
  readonly isRetired: boolean
  readonly applied: number
}

/** Entries that a learner may lack when it becomes a voter. */
const LAG_MAX = 2

/**
 * The next step in replacing a member that lost its log. A new node joins as a learner, catches up, and replaces the member in
 * one joint change. The old id is never reused. Undefined if no repair is needed or the previous step is unfinished.
 */
export function nextRepair(
  config: ConfState,
  applied: number,
  nodes: readonly OperatedNode[],
  addStandby: () => RaftId | undefined,
): ConfChange | undefined {
  const isMember = new Set(membersOf(config))
  const lost = nodes.find(({ id, isRetired }) => isRetired && isMember.has(id))
  if (lost === undefined) return undefined
  // Leave a joint configuration (old and new voters) first. An empty change does that, unless Raft leaves it automatically.
  if (isJoint(config)) return config.autoLeave ? undefined : { transition: 'auto', changes: [] }
  const removal = { type: 'r', nodeId: lost.id } as const
  if (config.learners.includes(lost.id)) return { transition: 'auto', changes: [removal] }
  const learner = nodes.find(({ id, isRetired }) => !isRetired && config.learners.includes(id))
  if (learner !== undefined) {
    if (!learner.isUp || learner.applied + LAG_MAX < applied) return undefined
    return { transition: 'auto', changes: [{ type: 'v', nodeId: learner.id }, removal] }
  }
  const standby = addStandby()
  return standby === undefined ? undefined : { transition: 'auto', changes: [{ type: 'l', nodeId: standby }] }
}

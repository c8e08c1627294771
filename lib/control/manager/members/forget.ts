/** Decides when the record of an absent manager without a vote is deleted. Pure. */

import { dayMs } from '../../../base/clock.js'
import { holdLabel } from '../../../model/level.js'
import type { Node } from '../../../model/nodes/node.js'
import { hasNodeReason } from '../../../model/nodes/node-status.js'
import type { VotingRule } from '../../../model/nodes/voting.js'
import { hasStopped } from './electorate.js'

export interface Absence {
  readonly rule: VotingRule
  /** On the leader's time. */
  readonly nowMs: number
  /** For how long this leader has missed the manager. */
  readonly missedMs: number
  readonly electionMs: number
  hasVolumes(node: string): boolean
}

/** In election timeouts: how long a dead manager without a directory stays listed. */
const deadElections = 30
/** After a cluster was switched off for days, its managers get this long to return. */
const returnWithinMs = 600_000

export function isForgotten(record: Node, { rule, nowMs, missedMs, electionMs, hasVolumes }: Absence): boolean {
  if (record.state !== 'down') return false
  const downMs = nowMs - record.stateAtMs
  if (record.isEphemeral) {
    // An unresponsive one may only be paused or cut off.
    const hasDied = hasNodeReason(record, 'died', 'died-earlier')
    return hasStopped(record) || downMs >= (hasDied ? deadElections * electionMs : dayMs)
  }
  // The label may be the last one that holds the feature level.
  const isNeeded = (): boolean => record.labels[holdLabel] !== undefined || hasVolumes(record.id)
  return rule === 'auto' && downMs >= dayMs && missedMs >= returnWithinMs && !isNeeded()
}

/** Reads from a manager's tables what `votes` decides by. Pure. */

import { supports } from '../../../model/capabilities.js'
import type { ClusterRecord } from '../../../model/cluster.js'
import type { Node } from '../../../model/nodes/node.js'
import { hasNodeReason } from '../../../model/nodes/node-status.js'
import { isRetiredManager, mostConservative, type VotingRule } from '../../../model/nodes/voting.js'
import type { Candidate, Electorate } from './votes.js'

export type ManagerRecord = Node & { readonly raftId: number }

export interface VoteFacts {
  readonly cluster: Pick<ClusterRecord, 'level' | 'expect'> | undefined
  readonly records: readonly ManagerRecord[]
  readonly voters: readonly number[]
  /** This manager's node id, and its options. */
  readonly own: { readonly node: string; readonly managers: VotingRule; readonly expect?: number | undefined }
  /** On the leader's time. */
  readonly nowMs: number
  readonly electionMs: number
}

/** In election timeouts: how long a manager that joins older ones is a newcomer. */
export const trialElections = 10

export function managerRecords(nodes: Iterable<Node>): readonly ManagerRecord[] {
  return [...nodes].filter((node): node is ManagerRecord => node.role === 'manager' && node.raftId !== undefined)
}

export function electorateOf(facts: VoteFacts, stateOf: (record: ManagerRecord) => Candidate['state']): Electorate {
  const { cluster, records, voters, own, nowMs, electionMs } = facts
  const trialMs = trialElections * electionMs
  const managers = records.map((record) => {
    const { raftId, isEphemeral, becoming, process } = record
    const [state, isLeaving] = [stateOf(record), becoming === 'worker']
    return {
      raftId,
      state: isLeaving && state === 'running' ? 'stopping' : state,
      isLeaving,
      mayReturn: isEphemeral !== true && !isLeaving,
      startedAtMs: process?.startedAtMs ?? nowMs,
      isSteady: process?.readyAtMs !== undefined && process.readyAtMs + trialMs <= nowMs,
    }
  })
  return { rule: votingRuleOf(facts), expect: own.expect ?? cluster?.expect, voters, managers, trialMs }
}

/** The rule in force. One server among an app's instances keeps the votes fixed. */
export function votingRuleOf({ cluster, records, voters, own }: Omit<VoteFacts, 'nowMs' | 'electionMs'>): VotingRule {
  // A manager that has not reported its option may be a server. Those of 0.10.0 never report it.
  const unknown = own.managers === 'auto' ? 'all' : own.managers
  if (!supports(cluster, 'movingVotes')) return unknown
  const others = records.filter((each) => each.id !== own.node && !isRetiredManager(each, voters))
  const rules = others.flatMap(({ process, raftId }) => process?.managers ?? (voters.includes(raftId) ? unknown : []))
  return mostConservative([own.managers, ...rules])
}

/** True if the manager has announced its exit. */
export function hasStopped(record: Node): boolean {
  return record.state === 'down' && hasNodeReason(record, 'stopped', 'stopped-keeping-tasks', 'left')
}

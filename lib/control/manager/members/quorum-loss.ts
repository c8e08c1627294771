/** Logs regularly, while a manager has no leader, which voters are missing and how to recover. */

import type { Node } from '../../../model/nodes/node.js'
import type { ManagerOptions } from '../options.js'
import type { Voters } from './voters.js'

export const reportLossEveryMs = 30_000

/** An ephemeral manager has no data directory, so a restart cannot bring its vote back. */
type Voter = Pick<Node, 'name' | 'isEphemeral'> & { readonly isReachable: boolean }

export interface QuorumLoss {
  /** The names of the unreachable voters. */
  readonly missing: readonly string[]
  /** The recovery steps, the least harmful first. Each applies only if the one before it is impossible. */
  readonly steps: readonly (keyof typeof advice)[]
  /** Too few voters are reachable to elect a leader. */
  readonly isLost: boolean
  /** What is wrong, without the advice. */
  readonly state: string
  readonly message: string
}

const advice = {
  check: "Check the managers' network, disks and CPU load.",
  restart: 'Restart the missing managers on their directories; nothing is lost.',
  recover:
    'If they are permanently lost, stop all managers, run skein raft recover DIR on one, and join the others with empty directories; recent writes may be lost.',
  reset:
    'If they are permanently lost, stop all instances, then restore a backup or bootstrap an empty cluster with expect and a new token.',
}

export class QuorumLossLog {
  readonly #options: Pick<ManagerOptions, 'clock' | 'logger' | 'raftDir'>
  readonly #voters: Voters
  readonly #hasLeader: () => boolean
  #cancel: (() => void) | undefined
  #isStopped = false

  constructor(options: ManagerOptions, voters: Voters, hasLeader: () => boolean) {
    this.#options = options
    this.#voters = voters
    this.#hasLeader = hasLeader
  }

  /** Call this whenever the leader may have changed. */
  check(): void {
    if (this.#isStopped || this.#hasLeader()) {
      this.#cancel?.()
      this.#cancel = undefined
    } else this.#cancel ??= this.#options.clock.every(reportLossEveryMs, () => this.#report())
  }

  stop(): void {
    this.#isStopped = true
    this.check()
  }

  #report(): void {
    if (this.#hasLeader()) return
    const { message, missing, steps } = describeQuorumLoss(this.#voters.describe(), this.#options.raftDir !== undefined)
    this.#options.logger.error({ missing, steps }, message)
  }
}

/** @param hasDirectory Whether the reporting manager has a directory. */
export function describeQuorumLoss(voters: readonly Voter[], hasDirectory: boolean): QuorumLoss {
  const missing = voters.flatMap(({ name, isReachable }) => (isReachable ? [] : [name])).sort()
  const isMajority = (some: readonly Voter[]): boolean => some.length * 2 > voters.length
  const reachable = voters.filter(({ isReachable }) => isReachable)
  const steps: (keyof typeof advice)[] = ['check']
  // A new manager knows no voters until it has received the log.
  const isLost = missing.length > 0 && !isMajority(reachable)
  if (isLost) {
    if (isMajority(voters.filter((each) => each.isReachable || !each.isEphemeral))) steps.push('restart')
    steps.push(hasDirectory || reachable.some((each) => !each.isEphemeral) ? 'recover' : 'reset')
  }
  const names = missing.length === 0 ? '' : ` (missing: ${missing.join(', ')})`
  const counts = `reaches ${reachable.length} of ${voters.length} voters${names}`
  const state = isLost ? `the quorum is lost: this manager ${counts}` : `this manager has no leader, and ${counts}`
  return {
    missing,
    steps,
    isLost,
    state,
    message: [`${state}; writes need a quorum.`, ...steps.map((step) => advice[step])].join(' '),
  }
}

/**
 * Decides whether a follower can answer a read from its own tables. It asks the leader for its commit index, and waits until it has
 * applied that index. Simultaneous reads share one request, and no value crosses the network.
 */
import { abortable } from '../../../base/async/abort.js'
import { SkeinError } from '../../../base/errors.js'
import type { CallHead } from '../../../protocol/contract/call.js'
import type { ControlDeps } from './deps.js'
import type { FollowerRead } from './handlers.js'

/** After a failed attempt, reads go straight to the leader for this long. The follower may be catching up, or have a slow disk. */
const forwardForMs = 1_000

/** A handler throws this on a follower if only the leader knows the answer. Callers never see this error. */
export const askLeader = new SkeinError('ERR_SKEIN_NOT_LEADER', 'only the leader can answer this read', { leader: undefined })

export class FollowerReads {
  readonly #deps: Pick<ControlDeps, 'clock' | 'electionMs' | 'raft' | 'store'>
  #failedAtMs = Number.NEGATIVE_INFINITY

  constructor(deps: Pick<ControlDeps, 'clock' | 'electionMs' | 'raft' | 'store'>) {
    this.#deps = deps
  }

  get areWorthTrying(): boolean {
    return this.#deps.clock.now() - this.#failedAtMs >= forwardForMs && !this.#deps.store.isRestoring
  }

  /**
   * Resolves once the tables include every write committed before the call, or with undefined if the leader must answer.
   * @throws {SkeinError} ERR_SKEIN_ABORTED
   */
  async confirm(method: string, { deadlineMs, signal }: CallHead): Promise<FollowerRead | undefined> {
    const { clock, electionMs, raft, store } = this.#deps
    const confirmed = raft.readUnlessBehind(Math.min(deadlineMs, electionMs))
    // Many calls may share a signal. A listener for each would make Node warn of a leak.
    if (await (signal === undefined ? confirmed : abortable(confirmed, AbortSignal.any([signal]), method)))
      return { knowsLeaderTime: store.commandTerm === raft.witness().term }
    this.#failedAtMs = clock.now()
    return undefined
  }
}

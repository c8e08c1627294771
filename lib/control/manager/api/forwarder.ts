/** Sends a follower's calls to the leader, and abandons them when that manager no longer leads. */
import { AbortControllerPool } from '../../../base/async/cancellers.js'
import { SkeinError } from '../../../base/errors.js'
import { supports } from '../../../model/capabilities.js'
import { type CallHead, pathProbeId } from '../../../protocol/contract/call.js'
import { type MethodParams, type MethodResult, traitsOf, type UnaryMethod } from '../../../protocol/contract/control.js'
import type { ControlDeps } from './deps.js'

/** While no other leader is known, calls wait this long. A leader that hands over may still have its responses on the way. */
const lastResponseMs = 100

interface Forwarded {
  readonly leader: string
  abandon(): void
}

export class Forwarder {
  readonly #deps: Pick<ControlDeps, 'clock' | 'forward' | 'leaderNode' | 'store' | 'raft'>
  readonly #cancellers = new AbortControllerPool()
  readonly #calls = new Set<Forwarded>()
  #cancelWait: (() => void) | undefined

  constructor(deps: Pick<ControlDeps, 'clock' | 'forward' | 'leaderNode' | 'store' | 'raft'>) {
    this.#deps = deps
  }

  /**
   * The old leader may never respond to an abandoned call, and the new leader can be asked with the same request id.
   * @throws {SkeinError} ERR_SKEIN_LINK_LOST (abandoned, outcome unknown) and the leader's errors
   */
  async call<M extends UnaryMethod>(
    leader: string,
    method: M,
    params: MethodParams<M>,
    head: CallHead,
  ): Promise<MethodResult<M>> {
    const deposed = this.#cancellers.lend(head.signal)
    const call = { leader, abandon: deposed.abort }
    this.#calls.add(call)
    try {
      return await this.#deps.forward(leader, method, params, {
        ...head,
        signal: deposed.signal,
        witness: this.#witness(method, head),
      })
    } catch (error) {
      if (!deposed.signal.aborted || head.signal?.aborted) throw error
      const message = `node ${leader} is no longer the leader, and has not responded`
      throw new SkeinError('ERR_SKEIN_LINK_LOST', message, { node: leader }, { cause: error })
    } finally {
      this.#calls.delete(call)
      deposed.release()
      if (this.#calls.size === 0) this.#endWait()
    }
  }

  leaderMayHaveChanged(): void {
    if (this.#calls.size === 0) return
    if (this.#deps.leaderNode() !== undefined) this.#abandonOutdated()
    else this.#cancelWait ??= this.#deps.clock.after(lastResponseMs, () => this.#abandonOutdated())
  }

  #abandonOutdated(): void {
    this.#endWait()
    const leader = this.#deps.leaderNode()
    for (const call of this.#calls) if (call.leader !== leader) call.abandon()
  }

  #endWait(): void {
    this.#cancelWait?.()
    this.#cancelWait = undefined
  }

  #witness(method: UnaryMethod, { requestId }: CallHead): CallHead['witness'] {
    const traits = traitsOf(method)
    if ((traits.effect !== 'read' && !('isInLeaderMemory' in traits)) || requestId === pathProbeId) return undefined
    return supports(this.#deps.store.view().cluster, 'readWitnesses') ? this.#deps.raft.witness() : undefined
  }
}

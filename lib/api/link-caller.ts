import { backoffMs } from '../base/backoff.js'
import type { Clock } from '../base/clock.js'
import { isSkeinError, SkeinError } from '../base/errors.js'
import { pause } from '../base/pause.js'
import type { Random } from '../base/random.js'
import { isDisconnect, retry, retryClassOf } from '../base/retry.js'
import type { Link } from '../overlay/transport/index.js'
import type { CallHead, ControlCaller, ControlStreams, ControlVerbs, LogRequest, StreamVerb, Verb } from './control.js'
import { readVerbs, unknownOutcome } from './control.js'
import { LogPosition } from './log-position.js'
import type { LogLine } from './types.js'

/** What travels as parameters of `control.<verb>`. */
export interface ControlEnvelope {
  readonly params: unknown
  readonly requestId: string
  readonly deadlineMs: number
  /** The receiver must carry it out itself or refuse: a call is forwarded once. */
  readonly forwarded: boolean
  /** As `CallHead.by`; believed of managers alone. */
  readonly by?: string
}

/** Which manager is asked. */
export interface LinkChoice {
  /** A live link to some manager; another one after the last was lost. @throws ERR_SKEIN_UNREACHABLE and the handshake's refusals */
  link(deadlineMs: number, signal: AbortSignal | undefined): Promise<Link>
  /** True when `link` gives another one from now on, since this one's manager knows no leader and that one's does. Never rejects. */
  better(than: Link): Promise<boolean>
}

export interface LinkCallerWorld {
  readonly clock: Clock
  readonly random: Random
  readonly choice: LinkChoice
  /** True for who is no member: what is refused to a worker's key was then refused to the peer that passed the call on. */
  readonly isClient?: boolean
  /** Aborts when there will be no more links: nothing is tried again then, and no wait keeps the process alive. */
  readonly stopping: AbortSignal
}

/** How often a call that waits looks whether another manager would serve it better. Most elections end within one or two of these. */
const lookEveryMs = 1_000
/** Without a quorum for so long, there is none: sooner an election may be under way that the refusing manager knows nothing of. */
const noQuorumMs = 3_000

/**
 * Carries verbs over a link to whichever manager answers. A lost link means another manager, under the same request id; so does one
 * that is cut off from the leader while others are not.
 */
export class LinkCaller implements ControlCaller {
  readonly #world: LinkCallerWorld

  constructor(world: LinkCallerWorld) {
    this.#world = world
  }

  async call<V extends Verb>(verb: V, params: ControlVerbs[V][0], head: CallHead): Promise<ControlVerbs[V][1]> {
    const { clock, random, stopping, choice } = this.#world
    const beginMs = clock.now()
    const endMs = beginMs + head.deadlineMs
    const writes = !readVerbs.has(verb)
    let lost: unknown
    let link: Link | undefined
    const attempt = async (): Promise<ControlVerbs[V][1]> => {
      link = undefined
      const leftMs = Math.max(1, endMs - clock.now())
      link = await choice.link(leftMs, head.signal)
      const { requestId, by } = head
      const envelope = { params, requestId, deadlineMs: leftMs, forwarded: false, ...(by !== undefined && { by }) }
      // A little longer than the manager's own bound, so that its reason arrives rather than our silence.
      const o = { deadlineMs: leftMs + 500, ...(head.signal && { signal: head.signal }) }
      return (await this.#ask(link, verb, envelope, o)) as ControlVerbs[V][1]
    }
    return await retry(attempt, async (error, retries) => {
      const misleading = this.#isMisled(error) ? link : undefined
      // It was a manager when it was dialled, and is demoted: the next link is to another.
      misleading?.close('it manages no more')
      const mayRetry =
        misleading !== undefined ||
        isDisconnect(error) ||
        isTooEarly(error) ||
        (link && (await this.#mayFindLeader(link, error, beginMs, head)))
      if (!mayRetry) {
        if (!writes) throw error
        // A manager that fell silent may have done it.
        if (link !== undefined && isSkeinError(error, 'ERR_SKEIN_TIMEOUT')) throw unknownOutcome(verb, head.requestId, error)
        // So may the one before, whatever kept this try from being made.
        throw lost !== undefined && ((link === undefined && !head.signal?.aborted) || isInconclusive(error))
          ? unknownOutcome(verb, head.requestId, lost)
          : error
      }
      if (link !== undefined && isDisconnect(error)) lost = error
      const waitMs = backoffMs(retries, { firstMs: 50, maxMs: 500 }, random)
      const isLast = stopping.aborted || clock.now() + waitMs >= endMs
      if (isLast) throw writes && lost !== undefined ? unknownOutcome(verb, head.requestId, lost) : error
      await pause(clock, waitMs, head.signal)
    })
  }

  #isMisled(error: unknown): boolean {
    return this.#world.isClient === true && isSkeinError(error, 'ERR_SKEIN_FORBIDDEN') && error.detail.role === 'worker'
  }

  /**
   * The manager's answer, waited for only while no other one is better off: it may know no leader for as long as the call lasts.
   * @throws {SkeinError} ERR_SKEIN_LINK_LOST (another one is to be asked; the outcome is unknown) and what `Link.call` throws
   */
  async #ask(
    link: Link,
    verb: Verb,
    envelope: ControlEnvelope,
    o: { deadlineMs: number; signal?: AbortSignal },
  ): Promise<unknown> {
    const { clock, choice } = this.#world
    const elsewhere = new AbortController()
    const cancel = clock.every(lookEveryMs, () => {
      void choice.better(link).then((isFound) => isFound && elsewhere.abort())
    })
    const signal = o.signal === undefined ? elsewhere.signal : AbortSignal.any([o.signal, elsewhere.signal])
    try {
      return await link.call(`control.${verb}`, envelope, { ...o, signal })
    } catch (error) {
      if (!elsewhere.signal.aborted || o.signal?.aborted) throw error
      const { node } = link.identity
      throw new SkeinError('ERR_SKEIN_LINK_LOST', `manager ${node} knows no leader; another one does`, { node }, { cause: error })
    } finally {
      cancel()
    }
  }

  /** Whether a call that was refused for want of a leader is worth another try: nothing was written, so that one is safe. */
  async #mayFindLeader(link: Link, refusal: unknown, beginMs: number, head: CallHead): Promise<boolean> {
    if (!isSkeinError(refusal, 'ERR_SKEIN_NO_QUORUM')) return false
    const { clock } = this.#world
    const isFound = await this.#hasBetter(link, beginMs + head.deadlineMs - clock.now(), head.signal)
    return isFound || clock.now() < beginMs + noQuorumMs
  }

  /** Looks for no longer than there is time, and than anybody wants to know. */
  async #hasBetter(link: Link, withinMs: number, signal: AbortSignal | undefined): Promise<boolean> {
    const { clock, choice } = this.#world
    const over = new AbortController()
    const end = signal === undefined ? over.signal : AbortSignal.any([signal, over.signal])
    const isFound = await Promise.race([choice.better(link), pause(clock, withinMs, end).then(() => false)])
    over.abort()
    return isFound
  }

  async *stream<V extends StreamVerb>(
    verb: V,
    params: ControlStreams[V][0],
    signal: AbortSignal | undefined,
  ): AsyncGenerator<ControlStreams[V][1]> {
    const following = verb === 'logs' && (params as LogRequest).follow ? new LogPosition(params as LogRequest) : undefined
    const goesOn = verb === 'watch' || following !== undefined
    let since = 'since' in params ? params.since : undefined
    for (let attempt = 0; ; attempt++) {
      if (signal?.aborted) return
      let link: Link | undefined
      try {
        link = await this.#world.choice.link(10_000, signal)
        const from = following?.request() ?? (verb === 'watch' && since !== undefined ? { ...params, since } : params)
        for await (const item of link.stream(`control.${verb}`, { params: from }, { ...(signal && { signal }) })) {
          attempt = 0
          if (following?.isNew(item as LogLine) === false) continue
          yield item as ControlStreams[V][1]
          if (verb === 'watch') since = (item as ControlStreams['watch'][1]).version
        }
        return
      } catch (error) {
        if (signal?.aborted || (goesOn && this.#world.stopping.aborted)) return
        // It goes on where it was, with another manager. Logs that are not followed are one answer: half of it is none.
        if (!goesOn || !(isDisconnect(error) || isTooEarly(error) || isSkeinError(error, 'ERR_SKEIN_NOT_LEADER'))) throw error
        // It is there, and yet the watch ended: it knows no leader, and what it tells may be old.
        if (link?.isUp) await this.#hasBetter(link, 10_000, signal)
        await pause(this.#world.clock, backoffMs(attempt, { firstMs: 50, maxMs: 2_000 }, this.#world.random), signal)
      }
    }
  }
}

/** This peer is about to show another certificate, and until then it may call nothing: a moment later it may. */
function isTooEarly(error: unknown): boolean {
  return isSkeinError(error, 'ERR_SKEIN_FORBIDDEN') && ['returning', 'demoted'].includes(error.detail.role)
}

/** What a manager refuses now, and one that is not reached, may have been done for an earlier try whose answer was lost. */
export function isInconclusive(error: unknown): boolean {
  return isDisconnect(error) || isTooEarly(error) || retryClassOf(error) === 'refused'
}

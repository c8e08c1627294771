/**
 * A follower forwards a client's calls to the leader, which adds a network hop. After several slow calls, the client measures
 * both paths to find out whether a direct connection to the leader is faster.
 *
 * It measures by timing `queues.get`, because that is a small read which only the leader answers, and which every access key may
 * make. The core thus calls a method of the queues feature, although it imports none of its code.
 */
import type { Clock } from '../../../base/clock.js'
import type { Link } from '../../../overlay/transport/index.js'
import { wireNameOf } from '../../../protocol/contract/authorize.js'
import { pathProbeId } from '../../../protocol/contract/call.js'
import { callEnvelope } from '../../../protocol/contract/envelope.js'
import { statusOf } from './manager-status.js'

/** A smaller gain is noise, or not worth a connection. */
const leastGain = { ms: 10, part: 0.1 }
/** A search starts only after this many slow calls. A program that makes fewer would exit before a switch paid off. */
const slowCallsMin = 3
/** The fastest of these reads counts, because load only adds time. */
const samples = 3
const readMs = 2_000
/** The queue whose read is timed. It need not exist. */
const probedQueue = 'distance'
/** The pause doubles with each search for the same leader, so a path that keeps breaking is rarely tried. */
const pauseMs = { first: 10_000, most: 600_000 }

export interface ShortcutDeps {
  readonly clock: Clock
  /** The addresses at which to look for the leader, other than that of `than`. */
  candidates(than: Link): Promise<readonly string[]>
  dial(address: string): Promise<Link>
}

export class LeaderShortcut {
  readonly #deps: ShortcutDeps
  #slowCalls = 0
  #nextMs = Number.NEGATIVE_INFINITY
  #searched: { readonly leader: string; readonly pauseMs: number } | undefined

  constructor(deps: ShortcutDeps) {
    this.#deps = deps
  }

  /** Counts an answered call. True if it is time to `find`. An idle client, or one close to the leader, never searches. */
  isDueAfter(tookMs: number): boolean {
    return tookMs >= leastGain.ms && this.#deps.clock.now() >= this.#nextMs && ++this.#slowCalls >= slowCallsMin
  }

  /**
   * Returns a link to the leader if that is clearly faster than `current`. Never rejects.
   * @param open the links that exist already. They are used in place of a dial, and never closed.
   */
  async find(current: Link, open: readonly Link[]): Promise<Link | undefined> {
    this.#nextMs = Number.POSITIVE_INFINITY
    let waitMs = pauseMs.first
    try {
      const addresses = await this.#deps.candidates(current)
      const leader = addresses.length === 0 ? undefined : (await statusOf(current))?.leader
      if (typeof leader !== 'string' || leader === current.identity.node) return undefined
      if (this.#searched?.leader === leader) waitMs = Math.min(2 * this.#searched.pauseMs, pauseMs.most)
      this.#searched = { leader, pauseMs: waitMs }
      const known = open.find((link) => link.isUp && link.identity.node === leader)
      const direct = known ?? (await this.#dialLeader(leader, addresses))
      // Measure one path after the other, because a read that arrives during another read's round of Raft heartbeats must wait
      // for the next round.
      const [detourMs, directMs] = [await this.#timeOf(current), await this.#timeOf(direct)]
      if (isWorthMoving(detourMs, directMs)) return direct
      if (known === undefined) direct.close('the leader is no faster')
      return undefined
    } catch {
      return undefined // no address leads to the leader, or the client has stopped
    } finally {
      this.#slowCalls = 0
      this.#nextMs = this.#deps.clock.now() + waitMs
    }
  }

  /**
   * Dials every address and keeps the connection that reaches the leader. Behind NAT or a load balancer, only the handshake
   * reveals which node that is.
   */
  #dialLeader(leader: string, addresses: readonly string[]): Promise<Link> {
    let isFound = false
    return Promise.any(
      addresses.map(async (address) => {
        const link = await this.#deps.dial(address)
        if (isFound || link.identity.node !== leader) {
          link.close('not in use')
          throw new Error(`${address} is not needed`)
        }
        isFound = true
        return link
      }),
    )
  }

  /** Times a read of `probedQueue`. Undefined if it fails. */
  async #timeOf(link: Link): Promise<number | undefined> {
    const { clock } = this.#deps
    const envelope = callEnvelope({ queue: probedQueue }, { requestId: pathProbeId, deadlineMs: readMs }, 'direct')
    let bestMs = Number.POSITIVE_INFINITY
    for (let sample = 0; sample < samples; sample++) {
      const beginMs = clock.now()
      try {
        await link.call(wireNameOf('queues.get'), envelope, { deadlineMs: readMs, channel: 'session' })
      } catch {
        return undefined
      }
      bestMs = Math.min(bestMs, clock.now() - beginMs)
    }
    return bestMs
  }
}

function isWorthMoving(detourMs: number | undefined, directMs: number | undefined): boolean {
  if (detourMs === undefined || directMs === undefined) return false
  return detourMs - directMs >= Math.max(leastGain.ms, leastGain.part * detourMs)
}

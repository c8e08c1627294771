/**
 * The leader's table of worker sessions. A session is a node's registration with this leader. The table records when each node
 * was last heard from, and how its connection (link) ended. `node-liveness` decides from that whether a node is down.
 */
import { makeId } from '../../base/ids.js'
import type { Random } from '../../base/random.js'
import type { Evidence } from '../../overlay/transport/transport.js'
import type { LivenessSignals } from './node-liveness.js'

interface Entry {
  /** undefined: the node is known to the cluster and has not registered with this leader yet. */
  readonly session: string | undefined
  heardMs: number
  /** `heardMs`, or later: see `postpone`. */
  silentFromMs: number
  ended: LivenessSignals['ended']
}

export class WorkerSessions {
  readonly #random: Random
  readonly #entries = new Map<string, Entry>()
  /** The last session of each node that left gracefully and has not returned. */
  readonly #left = new Map<string, string>()

  constructor(random: Random) {
    this.#random = random
  }

  /** Starts waiting for the node to register. An existing session is kept. */
  expect(node: string, nowMs: number): void {
    if (this.#entries.has(node)) return
    this.#entries.set(node, { session: undefined, heardMs: nowMs, silentFromMs: nowMs, ended: undefined })
  }

  /** Opens a session and invalidates the node's previous session. */
  register(node: string, nowMs: number): string {
    const session = makeId(this.#random)
    this.#entries.set(node, { session, heardMs: nowMs, silentFromMs: nowMs, ended: undefined })
    this.#left.delete(node)
    return session
  }

  holds(node: string, session: string): boolean {
    return this.#entries.get(node)?.session === session
  }

  /**
   * Records a heartbeat received at `atMs`, which may be in the past. Returns false if the session is not the node's current one.
   */
  beat(node: string, session: string, atMs: number): boolean {
    const entry = this.#entries.get(node)
    if (entry === undefined || entry.session !== session) return false
    entry.heardMs = Math.max(entry.heardMs, atMs)
    entry.silentFromMs = Math.max(entry.silentFromMs, atMs)
    // A heartbeat from before the link ended does not show that the node is still alive.
    if (entry.ended !== undefined && entry.ended.atMs <= atMs) entry.ended = undefined
    return true
  }

  /** Records a message from the node outside a session. */
  recordContact(node: string, nowMs: number): void {
    const entry = this.#entries.get(node)
    if (entry === undefined) return
    entry.heardMs = nowMs
    entry.silentFromMs = nowMs
    entry.ended = undefined
  }

  /** Records that a link to the node ended. The evidence stands until the node makes contact again. */
  linkDown(node: string, evidence: Evidence, nowMs: number): void {
    const entry = this.#entries.get(node)
    if (entry === undefined) return
    // A worker looking for the leader closes its link to each manager it has asked. That is no evidence of failure.
    if (entry.session === undefined && evidence === 'closed') return
    // Keep the earlier time unless the new evidence is stronger. Failed redials only repeat the evidence.
    if (entry.ended !== undefined && weight(evidence) <= weight(entry.ended.evidence)) return
    // `refused` already comes from a dial, so it needs no confirmation.
    entry.ended = { evidence, atMs: nowMs, isConfirmed: evidence === 'refused' }
  }

  /** Records that the node's host refused a connection after the link ended. */
  confirm(node: string): void {
    const entry = this.#entries.get(node)
    if (entry?.ended !== undefined) entry.ended = { ...entry.ended, isConfirmed: true }
  }

  /** The node has reconnected, so its process is alive. Only heartbeats show whether its agent works. */
  linkUp(node: string): void {
    const entry = this.#entries.get(node)
    if (entry !== undefined) entry.ended = undefined
  }

  /** This process was stalled for `byMs` and could not receive heartbeats. Do not count that time against any worker. */
  postpone(byMs: number, nowMs: number): void {
    const later = (atMs: number): number => Math.min(nowMs, atMs + byMs)
    for (const entry of this.#entries.values()) {
      entry.silentFromMs = later(entry.silentFromMs)
      if (entry.ended !== undefined) entry.ended = { ...entry.ended, atMs: later(entry.ended.atMs) }
    }
  }

  /** Undoes a registration that could not be committed. The node is expected again. */
  withdraw(node: string, session: string, nowMs: number): void {
    if (!this.holds(node, session)) return
    this.#entries.delete(node)
    this.expect(node, nowMs)
  }

  /** Drops the node's session and stops expecting a new one. */
  forget(node: string): void {
    this.#entries.delete(node)
    this.#left.delete(node)
  }

  /** Like `forget`, for a graceful leave. The node may still report how its tasks ended. */
  leave(node: string, session: string): void {
    this.forget(node)
    this.#left.set(node, session)
  }

  /** True if the node left during this session and has not registered since. */
  hasLeft(node: string, session: string): boolean {
    return this.#left.get(node) === session
  }

  /** The evidence about a node, or undefined if the node is neither registered nor expected. */
  liveness(node: string): Omit<LivenessSignals, 'member'> | undefined {
    const entry = this.#entries.get(node)
    if (entry === undefined) return undefined
    const { session, heardMs, silentFromMs, ended } = entry
    return { session: session === undefined ? 'expected' : 'registered', heardMs, silentFromMs, ended }
  }
}

/** How strongly the way in which a link ended suggests that the node's process has died. */
function weight(evidence: Evidence): number {
  return { local: 0, silent: 1, closed: 2, reset: 3, refused: 4 }[evidence]
}

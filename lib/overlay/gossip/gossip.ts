/**
 * Replicates small tables between peers by gossip, without the leader. A scope is a separately replicated set of tables, and each
 * row has one owner, the node that writes it. Holders store and relay all rows, and readers receive them from holders. Periodic
 * comparisons (anti-entropy) repair lost messages. Messages travel over links, the established connections between peers.
 */
import { assert } from '../../base/assert.js'
import type { Clock } from '../../base/clock.js'
import { isSkeinError } from '../../base/errors.js'
import type { Random } from '../../base/random.js'
import type { Reader } from '../../base/wire/decode.js'
import { defaultGossipTiming, GossipScope, type GossipTiming, type OutgoingGossip, type OwnerState } from './gossip-scope.js'
import { decodeGossip, encodeGossip, type GossipMessage, gossipMessageMaxBytes } from './messages.js'
import type { GossipRole } from './permissions.js'
import { ResponseBudget } from './response-budget.js'
import { GossipTable } from './table.js'

export interface GossipOptions {
  /** Own node id. */
  readonly self: string
  /**
   * The initial epoch of this process. Rows of a higher epoch replace those of a lower one. Between starts it should rise by more
   * than the epochs that one process is likely to use: one each time it rejoins a scope or learns of a later epoch of itself. If
   * the step was too small, peers report the later epoch and this process moves above it.
   */
  readonly epoch: number
  readonly clock: Clock
  readonly random: Random
  /** Sends if a link exists and has capacity. The next comparison repairs any loss. */
  readonly send: (to: string, bytes: Uint8Array) => boolean
  /** Whether `from` may send rows of this owner in this scope. */
  readonly accepts: (scope: string, from: string, owner: string) => boolean
  /** Whether `to` may receive rows of this owner in this scope. Defaults to `accepts`. */
  readonly tells?: (scope: string, to: string, owner: string) => boolean
  readonly timing?: Partial<GossipTiming>
}

export interface GossipCounters {
  readonly sent: number
  readonly sentBytes: number
  readonly received: number
  /** Sends that found no link, or a congested one. */
  readonly unsent: number
  /** Messages that did not decode. */
  readonly malformed: number
  /** Messages for scopes that this process has not joined. */
  readonly strange: number
  /** Messages dropped because their sender exceeded its request budget. */
  readonly overasked: number
  /** Owners dropped because their rows exceeded the size limits. */
  readonly overfull: number
  /** Row values that failed to decode, because they are malformed or from another version. */
  readonly unreadable: number
}

/** The role of this process in one scope. */
export interface ScopeOptions {
  readonly part: GossipRole
}

interface Scope {
  /** The scope's rows and protocol state. It does no I/O, and returns the messages to send. */
  readonly space: GossipScope
  readonly tables: Map<string, GossipTable<never>>
}

/**
 * The runner for all gossip scopes of a process: sends, decodes, keeps the timer and notifies tables. It wakes only when a scope
 * has work, on multiples of `flushMs` since the start, so that updates are batched.
 */
export class Gossip implements AsyncDisposable {
  readonly #o: GossipOptions
  readonly #scopes = new Map<string, Scope>()
  #epoch: number
  /** An epoch above all those used in scopes that were left. Versions may restart only in a new epoch. */
  #nextEpoch = 0
  /** When each owner's last update arrived, by the local clock. */
  readonly #lastUpdateMs = new Map<string, number>()
  /** Undefined while stopped. */
  #startedMs: number | undefined
  #timer: { readonly atMs: number; readonly cancel: () => void } | undefined
  #sent = 0
  #sentBytes = 0
  #received = 0
  #unsent = 0
  #malformed = 0
  #unknownScope = 0
  #rateLimited = 0
  readonly #budget = new ResponseBudget()
  #unreadable = 0
  /** The `overfull` count of scopes that were left. */
  #overfull = 0

  /** Does nothing until `start`. */
  constructor(options: GossipOptions) {
    this.#o = options
    this.#epoch = options.epoch
  }

  get counters(): GossipCounters {
    return {
      sent: this.#sent,
      sentBytes: this.#sentBytes,
      received: this.#received,
      unsent: this.#unsent,
      malformed: this.#malformed,
      strange: this.#unknownScope,
      overasked: this.#rateLimited,
      overfull: [...this.#scopes.values()].reduce((sum, { space }) => sum + space.overfull, this.#overfull),
      unreadable: this.#unreadable,
    }
  }

  start(): void {
    this.#startedMs ??= this.#o.clock.now()
    this.#arm()
  }

  async stop(): Promise<void> {
    this.#startedMs = undefined
    this.#timer?.cancel()
    this.#timer = undefined
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  /** Takes part in a scope. */
  join(scope: string, { part }: ScopeOptions): void {
    assert(!this.#scopes.has(scope), 'a scope is joined once')
    const { self, random, accepts, tells, timing } = this.#o
    const space = new GossipScope({
      scope,
      self,
      epoch: Math.max(this.#nextEpoch, this.#epoch),
      part,
      random,
      accepts: (from, owner) => accepts(scope, from, owner),
      ...(tells !== undefined && { tells: (to, owner) => tells(scope, to, owner) }),
      ...(timing !== undefined && { timing }),
    })
    this.#scopes.set(scope, { space, tables: new Map() })
    this.#arm()
  }

  /** Raises the epoch of this process and republishes its rows under the new epoch. */
  startedAs(epoch: number): void {
    if (epoch <= this.#epoch) return
    this.#epoch = epoch
    for (const scope of this.#scopes.keys()) this.#change(scope, (space) => space.outlive(epoch))
  }

  /** Changes the role of this process in a joined scope. */
  become(scope: string, part: GossipRole): void {
    this.#change(scope, (space) => space.become(part))
  }

  /** Leaves a scope and discards the local copy of its rows. */
  leave(scope: string): void {
    const space = this.#scopes.get(scope)?.space
    if (space === undefined) return
    this.#nextEpoch = Math.max(this.#nextEpoch, space.ownEpoch + 1)
    this.#overfull += space.overfull
    this.#scopes.delete(scope)
  }

  /** Sets the linked nodes with which the scope is replicated. */
  partners(scope: string, nodes: readonly string[]): void {
    this.#change(scope, (space) => space.partners(nodes))
  }

  /** Schedules a comparison after a reconnect, because messages on the previous link may have been lost. */
  relinked(node: string): void {
    for (const scope of this.#scopes.keys()) this.#change(scope, (space) => space.greet(node))
  }

  /** Sets the linked readers to which this holder pushes the scope's updates. */
  readers(scope: string, nodes: readonly string[]): void {
    this.#change(scope, (space) => space.readers(nodes))
  }

  /** All owners known in a scope, including owners with no rows left. */
  known(scope: string): readonly string[] {
    return [...(this.#scopes.get(scope)?.space.known() ?? [])]
  }

  /** Owners whose rows are stored in a scope, shown or hidden. */
  owners(scope: string): readonly string[] {
    return [...(this.#scopes.get(scope)?.space.ownersWithRows() ?? [])]
  }

  /** Whether rows of this owner are stored in a scope, shown or hidden. */
  holds(scope: string, owner: string): boolean {
    return this.#scopes.get(scope)?.space.holds(owner) ?? false
  }

  /** The epoch of the owner's rows in a scope. */
  epochOf(scope: string, owner: string): number | undefined {
    return this.#scopes.get(scope)?.space.summary(owner)?.epoch
  }

  /** Whether rows of this owner would not be shown in a scope: it failed less than a day ago, or left just now. */
  hides(scope: string, owner: string): boolean {
    return this.#scopes.get(scope)?.space.hides(owner) ?? false
  }

  /** Owners that readers reported since the last call and this holder lacks, each with the reported epoch. */
  takeClaims(scope: string): ReadonlyMap<string, number> {
    return this.#scopes.get(scope)?.space.takeClaims() ?? new Map<string, number>()
  }

  /** Removes an owner's rows from the scope on all nodes. Only for a holder with that authority. `epoch` is from `takeClaims`. */
  retract(scope: string, owner: string, epoch?: number): void {
    this.#change(scope, (space) => space.retract(owner, epoch))
  }

  /** Sets an owner's membership state in one scope, or in all scopes. */
  setOwnerState(owner: string, ownerState: OwnerState, scope?: string): void {
    const nowMs = this.#o.clock.now()
    const scopes = scope === undefined ? [...this.#scopes.keys()] : [scope]
    for (const each of scopes) this.#change(each, (space) => space.setOwnerState(owner, ownerState, nowMs))
    if (ownerState === 'left' || ownerState === 'removed') this.#lastUpdateMs.delete(owner)
  }

  /** Returns a table of a joined scope. The same name always gives the same instance. */
  table<T>(scope: string, name: string, reader: Reader<T>): GossipTable<T> {
    const joined = this.#scopes.get(scope)
    assert(joined !== undefined, 'the scope is joined first')
    const known = joined.tables.get(name)
    if (known !== undefined) return known as unknown as GossipTable<T>
    const { space, tables } = joined
    const deps = {
      space,
      nowMs: () => this.#o.clock.now(),
      written: () => this.#afterChange(joined),
      unread: () => {
        this.#unreadable++
      },
    }
    const table = new GossipTable<T>(name, deps, reader)
    tables.set(name, table as unknown as GossipTable<never>)
    return table
  }

  /** Milliseconds since the owner's last update arrived, or undefined if none has. Uses the local clock only. */
  ageMs(owner: string): number | undefined {
    const heardMs = this.#lastUpdateMs.get(owner)
    return heardMs === undefined ? undefined : this.#o.clock.now() - heardMs
  }

  /** A message from a linked node. Never throws. */
  receive(from: string, bytes: Uint8Array): void {
    try {
      const message = decodeGossip(bytes)
      const scope = this.#scopes.get(message.scope)
      if (scope === undefined) {
        this.#unknownScope++
        return
      }
      // Partners are managers, which are trusted and need every row, so they have no budget.
      const isBounded = !scope.space.isPartner(from)
      if (isBounded && this.#budget.isSpent(from, this.#o.clock.now())) {
        this.#rateLimited++
        return
      }
      this.#received++
      const responses = scope.space.receive(from, message)
      const bytesSent = this.#send(scope.space, responses)
      if (isBounded && (message.type !== 'deltas' || responses.length > 0)) this.#budget.spend(from, bytesSent)
      this.#afterChange(scope)
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_BAD_MESSAGE')) throw error
      this.#malformed++
    }
  }

  #change(scope: string, change: (space: GossipScope) => void): void {
    const joined = this.#scopes.get(scope)
    if (joined === undefined) return
    change(joined.space)
    this.#afterChange(joined)
  }

  /** Notifies tables and sets the timer. Call after every change to a scope. */
  #afterChange(scope: Scope): void {
    this.#notify(scope)
    this.#armFor(scope.space.wakeAtMs)
  }

  #arm(): void {
    let wakeAtMs = Number.POSITIVE_INFINITY
    for (const { space } of this.#scopes.values()) wakeAtMs = Math.min(wakeAtMs, space.wakeAtMs)
    if (wakeAtMs < Number.POSITIVE_INFINITY) this.#armFor(wakeAtMs)
  }

  /** Schedules a tick: never synchronously, and at most once per `flushMs`. */
  #armFor(wakeAtMs: number): void {
    const { clock, timing } = this.#o
    if (this.#startedMs === undefined || (this.#timer !== undefined && this.#timer.atMs <= wakeAtMs)) return
    const flushMs = timing?.flushMs ?? defaultGossipTiming.flushMs
    const nowMs = clock.now()
    const flushes = Math.max(
      Math.floor((nowMs - this.#startedMs) / flushMs) + 1,
      Math.ceil((wakeAtMs - this.#startedMs) / flushMs),
    )
    const atMs = this.#startedMs + flushes * flushMs
    if (this.#timer !== undefined && this.#timer.atMs <= atMs) return
    this.#timer?.cancel()
    this.#timer = { atMs, cancel: clock.after(atMs - nowMs, () => this.#tick()) }
  }

  #tick(): void {
    this.#timer = undefined
    for (const scope of this.#scopes.values()) {
      const nowMs = this.#o.clock.now()
      if (scope.space.wakeAtMs > nowMs) continue
      this.#send(scope.space, scope.space.tick(nowMs))
      this.#notify(scope)
    }
    this.#arm()
  }

  /** Returns the total size of the messages, including those that could not be sent. */
  #send(space: GossipScope, sends: readonly OutgoingGossip[]): number {
    let sentBytes = 0
    // Encode a message once, however many recipients it has.
    const encoded = new Map<GossipMessage, Uint8Array>()
    for (const { to, message } of sends) {
      const bytes = encoded.get(message) ?? encodeGossip(message)
      encoded.set(message, bytes)
      assert(bytes.length <= gossipMessageMaxBytes, 'a gossip message fits its channel')
      sentBytes += bytes.length
      if (this.#o.send(to, bytes)) {
        this.#sent++
        this.#sentBytes += bytes.length
      } else {
        this.#unsent++
        // Schedule a comparison with that node, to repair the loss.
        space.greet(to)
      }
    }
    return sentBytes
  }

  #notify({ space, tables }: Scope): void {
    for (const change of space.takeChanges()) {
      if (change.next !== undefined) this.#lastUpdateMs.set(change.owner, this.#o.clock.now())
      tables.get(change.table)?.changed(change)
    }
  }
}

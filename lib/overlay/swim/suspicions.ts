/**
 * Tracks the members that the SWIM failure detector suspects, until they refute the suspicion or the decision is made that they
 * are dead. An accusation is one member's report of a failed probe. A degraded member is a suspect whose host still accepts
 * connections. A member's observers are its predecessors on the ring of ids.
 */
import type { NodeId } from '../../base/ids.js'
import { Credibility } from './credibility.js'
import { Dialability } from './dialability.js'
import {
  type Accusation,
  type FailureEvidence,
  isAlive,
  isDegraded,
  type MemberRecord,
  mergeAccusations,
  reviseMember,
  withoutProfile,
} from './member.js'
import type { ProbeDialMode } from './prober.js'
import type { SwimState } from './shared-state.js'
import { credibleOf, deadAtMs, witnessesNeeded } from './suspicion.js'
import type { Timer } from './timers.js'

/** Intervals at which an accuser probes again: for a suspect, and for a degraded member. */
const [recheckMs, recheckDegradedMs] = [500, 5000]
/** Accusations attached to a decision: just enough for other members to accept it. */
const proofs = 2

/** Decisions due within this time get their own timer. A periodic scan covers the rest. */
const soonMs = 1000

/** Kept small, with integer times that need no heap allocation. In a partition every member holds one per unreachable member. */
interface Suspicion {
  sinceMs: number
  refusedMs: number | undefined
  heardMs: number | undefined
  /** When the decision is to be checked. */
  dueMs: number
  timer: Timer | undefined
}

export interface SuspicionCallbacks {
  /** Stores and spreads a record that this member produced. */
  readonly publish: (record: MemberRecord) => void
  /** Like `publish`, for a decision that other members reach on their own from the same accusations. */
  readonly conclude: (record: MemberRecord) => void
  /** Probe this member now. */
  readonly check: (id: NodeId, dial?: ProbeDialMode) => void
}

/** The open suspicions, with their accusers, deadlines and repeat probes. */
export class Suspicions {
  readonly #local: SwimState
  readonly #callbacks: SuspicionCallbacks
  readonly #open = new Map<NodeId, Suspicion>()
  #isWatching = false
  /** Timers for probing the members that we accuse. */
  readonly #rechecks = new Map<NodeId, Timer>()
  /** When each unresponsive member's host last accepted a connection. Carries over to the next suspicion. */
  readonly #degraded = new Map<NodeId, number>()
  /** Tracks false accusations, so that unreliable accusers are ignored. */
  readonly credibility = new Credibility()
  /** Tracks which members have accepted our connections. Only for those does a refusal suggest a dead process. */
  readonly dialability: Dialability

  constructor(local: SwimState, callbacks: SuspicionCallbacks) {
    this.#local = local
    this.#callbacks = callbacks
    this.dialability = new Dialability(local)
  }

  get size(): number {
    return this.#open.size
  }

  /** Adds our own accusation, gossips it and sends it directly to the suspect's observers. */
  accuse(id: NodeId, saw: FailureEvidence): void {
    const current = this.#local.table.get(id)
    if (current === undefined || id === this.#local.id || current.state === 'left' || current.state === 'dead') return
    const what = saw === 'refused' && !this.#isRefusalEvidence(current) ? 'silent' : saw
    const accusations = this.together(current.accusations, [{ by: this.#local.id, saw: what }])
    const hasChanged = accusations !== current.accusations
    if (hasChanged) this.#callbacks.publish(reviseMember(current, { state: 'suspect', accusations }))
    const suspicion = this.#open.get(id)
    if (suspicion === undefined) return
    this.#recheckLater(id)
    if (hasChanged) this.#notifyObservers(id)
  }

  /** A connection to this member was refused, outside of any probe. */
  refused(id: NodeId): void {
    const current = this.#local.table.get(id)
    if (current !== undefined && this.#isRefusalEvidence(current)) this.accuse(id, 'refused')
  }

  /** Call when a member becomes suspect or gains an accusation. */
  update(member: MemberRecord): void {
    const { nowMs, id: own, options, table } = this.#local
    let suspicion = this.#open.get(member.id)
    if (suspicion === undefined) {
      suspicion = { sinceMs: Math.trunc(nowMs), refusedMs: undefined, heardMs: undefined, dueMs: 0, timer: undefined }
      this.#open.set(member.id, suspicion)
      // Notify a linked suspect at once, so that it can refute in time. A degraded member has time to spare.
      if (this.#local.links.has(member.id) && !isDegraded(member))
        this.#local.sendSurely(member.id, { type: 'gossip' }, [withoutProfile(member)])
    }
    if (isDegraded(member) && !this.#isDegradedLately(member.id)) this.#degraded.set(member.id, nowMs)
    if (member.accusations.some(({ saw }) => saw === 'refused')) suspicion.refusedMs ??= Math.trunc(nowMs)
    // Count only live predecessors, because a mass failure takes out the usual observers too.
    const isWatcher = table.predecessors(member.id, options.observers, isAlive).some(({ id }) => id === own)
    // A second refusal is decisive, so dial without waiting for the ping to time out.
    if (isWatcher && !member.accusations.some(({ by }) => by === own))
      this.#callbacks.check(member.id, this.#isRefusing(member) ? 'at once' : 'unheard')
    this.#scheduleDecision(member.id, suspicion)
  }

  /** Closes the suspicion of a member that refuted it, left or died. */
  close(current: MemberRecord, next: MemberRecord): void {
    const suspicion = this.#open.get(current.id)
    if (suspicion === undefined) return
    this.#forget(current.id, suspicion)
    if (next.state !== 'alive' || next.epoch !== current.epoch) return
    for (const { by, saw } of current.accusations) {
      if (saw === 'refused' && by === this.#local.id) this.dialability.refuted(current.id)
      // An accuser that saw a paused or starting process was not wrong.
      if (saw !== 'silent') continue
      // The accusation was false. Ours worsens our own health score, and another's counts against that accuser.
      if (by === this.#local.id) this.#local.awareness.add(1)
      else this.credibility.refuted(by, current.id, this.#local.nowMs)
    }
  }

  /** A packet of the member itself arrived. */
  recordContact(id: NodeId): void {
    const suspicion = this.#open.get(id)
    if (suspicion === undefined) return
    suspicion.heardMs = Math.trunc(this.#local.nowMs)
    this.#scheduleDecision(id, suspicion)
  }

  /** Merges two lists of accusations. If there are too many, those of the accusers that we find credible are kept. */
  together(current: readonly Accusation[], more: readonly Accusation[]): readonly Accusation[] {
    return mergeAccusations(current, more, this.#isCredible)
  }

  /** The accusations to attach to a decision, or undefined if too few are credible. */
  proofOf(accusations: readonly Accusation[]): readonly Accusation[] | undefined {
    const credible = this.#credible(accusations)
    return credible.length >= witnessesNeeded(this.#local.table.hereCount) ? credible.slice(0, proofs) : undefined
  }

  /** Extends all suspicions by the length of a local stall. */
  postpone(byMs: number): void {
    const truncatedMs = Math.trunc(byMs)
    for (const suspicion of this.#open.values()) {
      suspicion.sinceMs += truncatedMs
      suspicion.dueMs += truncatedMs
      if (suspicion.refusedMs !== undefined) suspicion.refusedMs += truncatedMs
    }
    for (const [id, atMs] of this.#degraded) this.#degraded.set(id, atMs + byMs)
  }

  /** Restarts all suspicions after this host slept, because it may have missed refutations. */
  restart(): void {
    // Iterate over a copy, because `update` appends to the same map.
    for (const [id, suspicion] of [...this.#open]) {
      this.#forget(id, suspicion)
      const member = this.#local.table.get(id)
      if (member?.state === 'suspect') this.update(member)
    }
  }

  prune(nowMs: number): void {
    for (const [id, atMs] of this.#degraded)
      if (nowMs - atMs > this.#local.options.pauseToleranceMs && !this.#open.has(id)) this.#degraded.delete(id)
    this.credibility.prune(nowMs)
    this.dialability.prune()
  }

  /** Schedules the decision according to the current evidence. */
  #scheduleDecision(id: NodeId, suspicion: Suspicion): void {
    const { nowMs, options, timers } = this.#local
    const member = this.#local.table.get(id)
    if (member === undefined) return
    const atMs = this.#deadAtMs(member, suspicion)
    // Even an overdue decision goes through a timer, because timers compensate for local stalls.
    const checkAtMs = Math.ceil(Number.isFinite(atMs) ? Math.max(atMs, nowMs) : nowMs + options.probeIntervalMs)
    // Keep an earlier timer, which reschedules itself when it fires.
    if (suspicion.timer?.callback !== undefined && suspicion.timer.dueMs <= checkAtMs) return
    timers.cancel(suspicion.timer)
    const isSoon = checkAtMs - nowMs <= soonMs
    suspicion.timer = isSoon ? timers.at(checkAtMs, this.#evaluate, id) : undefined
    suspicion.dueMs = checkAtMs
    if (!isSoon) this.#watch()
  }

  /** While suspicions are open, scans periodically for decisions that are due soon. */
  #watch(): void {
    if (this.#isWatching) return
    this.#isWatching = true
    this.#local.after(soonMs / 2, () => {
      this.#isWatching = false
      if (this.#open.size > 0) this.#watch()
      const soon = this.#local.nowMs + soonMs
      for (const [id, suspicion] of this.#open)
        if (suspicion.timer === undefined && suspicion.dueMs <= soon) this.#scheduleDecision(id, suspicion)
    })
  }

  // All timers share this callback, because thousands of members may be suspect at once.
  readonly #evaluate = (_: number, id: NodeId): void => {
    const [member, suspicion] = [this.#local.table.get(id), this.#open.get(id)]
    if (member?.state !== 'suspect' || suspicion === undefined) return
    suspicion.timer = undefined
    if (this.#deadAtMs(member, suspicion) > this.#local.nowMs) this.#scheduleDecision(id, suspicion)
    else
      this.#callbacks.conclude(
        reviseMember(member, { state: 'dead', accusations: this.#credible(member.accusations).slice(0, proofs) }),
      )
  }

  readonly #check = (_: number, id: NodeId): void => this.#callbacks.check(id)

  #forget(id: NodeId, { timer }: Suspicion): void {
    this.#local.timers.cancel(timer)
    this.#local.timers.cancel(this.#rechecks.get(id))
    this.#rechecks.delete(id)
    this.#open.delete(id)
  }

  #deadAtMs({ id, accusations }: MemberRecord, { sinceMs, refusedMs, heardMs }: Suspicion): number {
    const { table, options, awareness, id: own } = this.#local
    const credible = this.#credible(accusations)
    const localHealth = credible.every(({ by }) => by === own) ? awareness.score : 0
    const evidence = {
      credible,
      members: table.hereCount,
      sinceMs,
      refusedMs,
      heardMs,
      degradedMs: this.#degraded.get(id),
      localHealth,
    }
    return deadAtMs(evidence, options)
  }

  #recheckLater(id: NodeId): void {
    const { nowMs, table, timers, id: own } = this.#local
    timers.cancel(this.#rechecks.get(id))
    const member = table.get(id)
    const isSpared = member !== undefined && isDegraded(member)
    // Only the accusers in the record probe a degraded member again. A paused process refutes when it resumes, and an overloaded
    // process needs no more traffic.
    if (isSpared && !member.accusations.some(({ by }) => by === own)) return
    this.#rechecks.set(id, timers.at(nowMs + (isSpared ? recheckDegradedMs : recheckMs), this.#check, id))
  }

  #notifyObservers(id: NodeId): void {
    const { table, options, id: own } = this.#local
    const member = table.get(id)
    if (member?.state !== 'suspect') return
    const records = [withoutProfile(member)]
    const { observers } = options
    // Predecessors observe the suspect. Successors have the links that the suspect dialled, even if it cannot be dialled itself.
    for (const { id: observer } of [...table.predecessors(id, observers, isAlive), ...table.successors(id, observers, isAlive)])
      if (observer !== own) this.#local.send(observer, { type: 'gossip' }, { records })
  }

  #credible(accusations: readonly Accusation[]): readonly Accusation[] {
    return credibleOf(accusations, this.#isCredible)
  }

  // Accusations by suspect or dead members do not count (neo4j#5667).
  readonly #isCredible = (accuser: NodeId): boolean => {
    const { id: own, table, nowMs } = this.#local
    return accuser === own || (table.get(accuser)?.state === 'alive' && !this.credibility.isIgnored(accuser, nowMs))
  }

  /**
   * Whether a refusal indicates a dead process: the member accepted our connections before, or another member reports a refusal.
   * The second case covers a new group, where not every address has been tested.
   */
  #isRefusalEvidence(member: MemberRecord): boolean {
    return this.dialability.isDialable(member.id) || this.#isRefusing(member)
  }

  /** Whether another credible member reports a refused connection. */
  #isRefusing({ accusations }: MemberRecord): boolean {
    const { id: own } = this.#local
    return this.#credible(accusations).some(({ by, saw }) => saw === 'refused' && by !== own)
  }

  #isDegradedLately(id: NodeId): boolean {
    const atMs = this.#degraded.get(id)
    const open = this.#open.get(id)
    // Further accusations within one suspicion do not restart the pause tolerance.
    return atMs !== undefined && open !== undefined && atMs >= open.sinceMs
  }
}

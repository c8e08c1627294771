/**
 * The probing part of the SWIM failure detector. A relay is a member that pings the target on our behalf. Triage is a test TCP
 * connection, which tells a dead process (refused) from a paused one (accepted); a suspect that seems paused is "degraded". The
 * prober also detects when UDP is blocked. It then changes our lanes from `both` to `stream`, and uses only links, the peers' TCP
 * connections.
 *
 * `awareness` is a score that rises when our own probes seem unreliable, and lengthens all timeouts. The ring is the list of
 * members sorted by id. A coordinate is a Vivaldi position, from which round trips are estimated.
 */
import type { NodeId } from '../../base/ids.js'
import { pick, shuffle } from '../../base/random.js'
import { type Coordinate, originCoordinate, updateCoordinate } from './coordinate.js'
import { type FailureEvidence, isAlive, isAliveOrSuspect, isDegraded, type MemberRecord, withoutProfile } from './member.js'
import type { PeerEvidence, SwimLane } from './messages.js'
import type { SupportedLanes } from './options.js'
import { ProbeOrder } from './probe-order.js'
import { PingRoundTrips } from './round-trips.js'
import type { SwimState } from './shared-state.js'
import type { Timer } from './timers.js'

/** After this many consecutive pings that succeeded only by link or relay, datagrams to the member are distrusted. */
const missesMax = 5
/** When this many live members in a row answer no datagram, our own datagrams may be blocked. */
const unansweredMax = 3
/** How long a member with distrusted datagrams is probed by all routes at once. */
const distrustMs = 60_000
const coordinatesMax = 4096
/** An unresponsive relay is probed at once only while fewer probes than this are open. */
const relayChecksMax = 4
/** Concurrent indirect pings for other members. Further requests get a nack. */
const relayedPingsMax = 1024
/** The longest time after its start for which a member postpones probing. */
const quietMaxMs = 10_000
/** Timeout of the first test datagram. Processes that start together respond late. */
const trialMs = 500

/** One attempt to reach a member, by every available route. */
interface Probe {
  readonly id: NodeId
  /** The epoch of the probed process. */
  readonly epoch: number
  readonly seq: number
  readonly sentMs: number
  deadlineMs: number
  /** True while an ack can only belong to the first ping, so that it gives a valid round-trip time. */
  isTimed: boolean
  /** Relays that have not replied, not even with a nack. */
  readonly pendingRelays: Set<NodeId>
  relays: number
  isDialled: boolean
  /** What trying to connect showed. */
  triage: FailureEvidence | 'local' | undefined
  readonly timers: Timer[]
}

/** When a probe also tries a TCP connection: immediately, or after its ping has timed out (`unheard`). */
export type ProbeDialMode = 'at once' | 'unheard'

/** A ping that we send as a relay for another member. */
interface RelayedPing {
  readonly requester: NodeId
  readonly seq: number
  readonly target: NodeId
  readonly nack: Timer
}

/** Counts the failed datagrams to a live member. */
interface Misses {
  count: number
  untilMs: number
}

/**
 * Probes a member directly, then through relays, over the link and by connecting, all within one interval. A failed probe yields
 * `silent`, `accepting` or `refused`.
 * @see SWIM §3.1, and Lifeguard §IV-A for nacks. Requests carry the deadline so that nacks arrive in time.
 */
export class Prober {
  readonly #local: SwimState
  readonly #onResult: (id: NodeId, saw: FailureEvidence) => void
  readonly #lanesChanged: (lanes: SupportedLanes) => void
  readonly #order: ProbeOrder
  readonly #trips = new PingRoundTrips()
  readonly #probes = new Map<number, Probe>()
  readonly #probed = new Map<NodeId, Probe>()
  readonly #relayedPings = new Map<number, RelayedPing>()
  readonly #misses = new Map<NodeId, Misses>()
  readonly #coordinates = new Map<NodeId, Coordinate>()
  /** Members reached only by link or relay since the last datagram ack. */
  readonly #unresponsive = new Set<NodeId>()
  #quietUntilMs: () => number = () => Number.NEGATIVE_INFINITY
  /** A datagram of ours was answered. */
  #hasDatagramAck = false
  /** A test datagram was sent. */
  #hasSentTestDatagram = false
  #isRingsTurn = false
  #triedMs = Number.NEGATIVE_INFINITY
  #seq: number
  coordinate: Coordinate = originCoordinate

  constructor(
    local: SwimState,
    onResult: (id: NodeId, saw: FailureEvidence) => void,
    lanesChanged: (lanes: SupportedLanes) => void,
  ) {
    this.#local = local
    this.#onResult = onResult
    this.#lanesChanged = lanesChanged
    this.#order = new ProbeOrder(local.random)
    // Start at random, so that an ack meant for the previous run does not match a new probe.
    this.#seq = Math.floor(local.random() * 0xffff_ffff)
  }

  /** @param quietUntilMs returns the time until which probing can wait. Capped at `quietMaxMs` after the start. */
  start(quietUntilMs: () => number): void {
    const latestMs = this.#local.nowMs + quietMaxMs
    this.#quietUntilMs = () => Math.min(quietUntilMs(), latestMs)
    this.#roundAfter(this.#local.nowMs)
  }

  /** The coordinate from the member's last timed ack. */
  coordinateOf(id: NodeId): Coordinate | undefined {
    return id === this.#local.id ? this.coordinate : this.#coordinates.get(id)
  }

  get pingTimeoutMs(): number {
    const { pingTimeoutMinMs, pingTimeoutMaxMs } = this.#local.options
    return this.#trips.pingTimeoutMs(pingTimeoutMinMs, pingTimeoutMaxMs)
  }

  /** Probes under way. */
  get underWay(): number {
    return this.#probes.size
  }

  /** Probes a member unless a probe is already open. A probe dials at most once: immediately, or after the ping times out. */
  check(id: NodeId, dial: ProbeDialMode = 'unheard'): void {
    const member = this.#local.table.get(id)
    if (member === undefined || member.id === this.#local.id) return
    const probe = this.#probed.get(id) ?? this.#probe(member)
    if (dial === 'unheard') return
    // Report the refusal again. It may count now that another member has seen a refusal too.
    if (probe.triage === 'refused') this.#onResult(id, 'refused')
    else this.#dial(probe, member)
  }

  /** True while a probe of this member is under way. */
  isProbing(id: NodeId): boolean {
    return this.#probed.has(id)
  }

  /** Cancels all open probes and indirect pings without a decision. */
  reset(): void {
    for (const probe of this.#probes.values()) this.#end(probe)
    for (const { nack } of this.#relayedPings.values()) this.#local.timers.cancel(nack)
    this.#relayedPings.clear()
  }

  /** Extends the deadlines of open probes after a local stall, and discards their round-trip times. */
  postpone(byMs: number): void {
    for (const probe of this.#probes.values()) {
      probe.isTimed = false
      probe.deadlineMs += byMs
    }
  }

  prune(nowMs: number): void {
    for (const [id, { untilMs }] of this.#misses) if (untilMs > 0 && untilMs < nowMs) this.#misses.delete(id)
    for (const known of [this.#misses, this.#coordinates])
      for (const id of known.keys()) if (this.#local.table.get(id) === undefined) known.delete(id)
  }

  onPing(from: NodeId, seq: number, lane: SwimLane): void {
    const { table } = this.#local
    const requester = table.get(from)
    // Notify a suspected member so that it can refute (Lifeguard's buddy system).
    const records = requester !== undefined && requester.state !== 'alive' ? [withoutProfile(requester)] : []
    this.#local.send(from, { type: 'ack', seq, digest: table.digest, coordinate: this.coordinate }, { lane, records })
  }

  onAck(from: NodeId, seq: number, coordinate: Coordinate, lane: SwimLane): void {
    if (lane === 'datagram') this.#datagramPassed(from)
    const relayed = this.#relayedPings.get(seq)
    if (relayed !== undefined && relayed.target === from) {
      this.#finishRelayedPing(seq, relayed)
      return
    }
    const probe = this.#probes.get(seq)
    if (probe === undefined || probe.id !== from) return
    if (lane === 'link') this.#missed(from)
    const rttMs = this.#local.nowMs - probe.sentMs
    if (probe.isTimed) {
      this.#trips.add(rttMs)
      this.coordinate = updateCoordinate(this.coordinate, coordinate, rttMs, this.#local.random)
      if (this.#coordinates.size < coordinatesMax || this.#coordinates.has(from)) this.#coordinates.set(from, coordinate)
    }
    this.#succeed(probe)
  }

  /** Handles a relay's report that the target answered it. */
  onHeard(seq: number): void {
    const probe = this.#probes.get(seq)
    if (probe === undefined) return
    this.#missed(probe.id)
    this.#succeed(probe)
  }

  onNack(from: NodeId, seq: number): void {
    this.#probes.get(seq)?.pendingRelays.delete(from)
  }

  /** Pings a target for another member. Sends a nack if no ack arrives within 80% of the requester's remaining time. */
  onPingReq(requester: NodeId, seq: number, target: NodeId, remainingMs: number): void {
    const member = this.#local.table.get(target)
    if (member === undefined || this.#relayedPings.size >= relayedPingsMax) {
      // Always reply, because the requester treats a silent relay as a sign of a network fault.
      this.#local.sendSurely(requester, { type: 'nack', seq })
      return
    }
    const leftMs = Math.min(remainingMs, this.#local.awareness.longest(this.#local.options.probeIntervalMs))
    const own = this.#nextSeq()
    const nack = this.#local.after(leftMs * 0.8, () => {
      this.#local.sendSurely(requester, { type: 'nack', seq })
      // A late ack still helps, so keep the entry until the requester has given up.
      this.#local.after(leftMs * 0.2, () => this.#relayedPings.delete(own))
    })
    this.#relayedPings.set(own, { requester, seq, target, nack })
    this.#ping(member, own, this.#local.links.has(target) ? 'link' : undefined)
    if (this.#local.links.has(target) && this.#local.takesDatagrams(member)) this.#ping(member, own, 'datagram')
  }

  onTriage(peer: NodeId, saw: PeerEvidence): void {
    if (saw !== 'silent' && saw !== 'accepting' && saw !== 'refused' && saw !== 'local') return
    const probe = this.#probed.get(peer)
    if (probe === undefined) return
    probe.triage = saw
    const member = this.#local.table.get(peer)
    // The host is reachable, so ping once more before reporting the process as paused.
    if (saw === 'accepting' && member !== undefined && !isDegraded(member)) this.#ping(member, probe.seq, undefined)
  }

  /** Schedules a round with jitter, so that members do not all probe at once. */
  #roundAfter(fromMs: number): void {
    const { timers, random, options } = this.#local
    timers.at(fromMs + random() * options.probeIntervalMs, () => this.#round())
  }

  /**
   * Postpones probing only if a test datagram succeeds. A member with blocked datagrams is suspected until it announces that, and
   * only its own probes reveal the block.
   */
  #postponeProbing(): boolean {
    if (this.#hasDatagramAck) this.#roundAfter(this.#quietUntilMs())
    else if (!this.#hasSentTestDatagram && this.#local.hasDatagrams && this.#pingLinked())
      this.#local.after(trialMs, () => this.#round())
    else return false
    this.#hasSentTestDatagram = true
    return true
  }

  #round(): void {
    const { options, awareness, nowMs } = this.#local
    if (nowMs < this.#quietUntilMs() && this.#postponeProbing()) return
    const member = this.#nextMember()
    if (member !== undefined && !this.#probed.has(member.id)) this.#probe(member)
    this.#tryDatagrams()
    this.#giveUpDatagrams()
    this.#local.after(awareness.scale(options.probeIntervalMs), () => this.#round())
  }

  /**
   * Every second round probes the ring successor. With random choice alone, one failure in a hundred would go unnoticed for five
   * rounds, at any group size.
   */
  #nextMember(): MemberRecord | undefined {
    const { table, id, hasDatagrams, links } = this.#local
    const fits = (member: MemberRecord | undefined): member is MemberRecord =>
      member !== undefined && member.id !== id && isAliveOrSuspect(member) && (hasDatagrams || links.has(member.id))
    this.#isRingsTurn = !this.#isRingsTurn
    if (this.#isRingsTurn) {
      const [next] = table.successors(id, 1, isAlive)
      if (fits(next)) return next
    }
    for (let tries = 0; tries < table.positionCount; tries++) {
      const position = this.#order.next(table.positionCount)
      const member = position === undefined ? undefined : table.at(position)
      if (fits(member)) return member
    }
    return undefined
  }

  #probe(member: MemberRecord): Probe {
    const { options, awareness, nowMs } = this.#local
    const deadlineMs = nowMs + awareness.scale(options.probeIntervalMs)
    const seq = this.#nextSeq()
    const probe: Probe = {
      id: member.id,
      epoch: member.epoch,
      seq,
      sentMs: nowMs,
      deadlineMs,
      isTimed: true,
      pendingRelays: new Set(),
      relays: 0,
      isDialled: false,
      triage: undefined,
      timers: [],
    }
    this.#probes.set(seq, probe)
    this.#probed.set(member.id, probe)
    this.#ping(member, seq, undefined)
    probe.timers.push(this.#local.timers.at(deadlineMs, () => this.#fail(probe)))
    if (!this.#local.reaches(member) || this.#isDistrusted(member.id)) this.#tryAllWays(probe)
    else probe.timers.push(this.#local.after(awareness.scale(this.pingTimeoutMs), () => this.#tryAllWays(probe)))
    return probe
  }

  #dial(probe: Probe, member: MemberRecord): void {
    if (probe.isDialled || probe.triage !== undefined) return
    probe.isDialled = true
    // After a stall the deadline may be past already.
    this.#local.triage(member, Math.max(0, Math.round(probe.deadlineMs - this.#local.nowMs)))
  }

  #ping(member: MemberRecord, seq: number, lane: SwimLane | undefined): void {
    const records = member.state === 'alive' ? [] : [withoutProfile(member)]
    const message = { type: 'ping', seq, digest: this.#local.table.digest } as const
    this.#local.send(member.id, message, lane === undefined ? { records } : { lane, records })
  }

  #tryAllWays(probe: Probe): void {
    const { table, nowMs, links } = this.#local
    const member = table.get(probe.id)
    if (member === undefined) return
    // A degraded member is probably overloaded. Indirect pings from every prober would keep it from recovering.
    if (isDegraded(member)) {
      this.#dial(probe, member) // it may have died since
      return
    }
    // After a stall the deadline may be past already.
    const remainingMs = Math.max(0, Math.round(probe.deadlineMs - nowMs))
    const relays = this.#relaysTo(member)
    probe.relays = relays.length
    // Attach the suspicion. If our rumours do not spread, the suspect would otherwise ack the relay and never refute.
    const suspicions = member.state === 'alive' ? [] : [withoutProfile(member)]
    for (const { id } of relays) {
      probe.pendingRelays.add(id)
      this.#local.sendSurely(id, { type: 'ping-req', seq: probe.seq, target: probe.id, remainingMs }, suspicions)
    }
    // From here on a response may be to any of several pings.
    probe.isTimed = false
    if (this.#local.takesDatagrams(member)) this.#ping(member, probe.seq, 'datagram')
    if (links.has(probe.id)) this.#ping(member, probe.seq, 'link')
    this.#dial(probe, member)
  }

  /**
   * Picks relays: mostly the target's ring neighbours, which have links to it, plus one of our linked peers in case those failed
   * too. Only neighbours can reach a target without datagrams. Its successors have links even if it cannot be dialled.
   */
  #relaysTo({ id, profile }: MemberRecord): MemberRecord[] {
    const { table, options, random, links } = this.#local
    if (options.relays === 0) return []
    const before = table.predecessors(id, options.observers, isAlive)
    const after = table.successors(id, options.observers, isAlive)
    const isLinkedOnly = profile?.lanes === 'stream'
    const near = isLinkedOnly
      ? interleave(datagramCapableFirst(shuffle(random, after)), datagramCapableFirst(shuffle(random, before)))
      : shuffle(random, [...before, ...after])
    const nearMax = isLinkedOnly ? options.relays : options.relays - 1
    const fits = (member: MemberRecord): boolean =>
      member.id !== id && member.id !== this.#local.id && member.state === 'alive' && this.#local.reaches(member)
    const chosen = new Map<NodeId, MemberRecord>()
    for (const member of near) {
      if (chosen.size >= nearMax) break
      if (fits(member)) chosen.set(member.id, member)
    }
    // If our own datagrams are blocked, only a linked relay receives the request.
    const linked = table.get(pick(random, [...links]) ?? id)
    if (chosen.size < options.relays && linked !== undefined && fits(linked)) chosen.set(linked.id, linked)
    const rest = this.#local.someone(options.relays - chosen.size, (member) => fits(member) && !chosen.has(member.id))
    return [...chosen.values(), ...rest]
  }

  #succeed(probe: Probe): void {
    this.#local.awareness.add(-1)
    this.#end(probe)
  }

  #fail(probe: Probe): void {
    this.#end(probe)
    // Missing nacks suggest that our own network is at fault.
    const { relays, pendingRelays } = probe
    const member = this.#local.table.get(probe.id)
    if (relays > 0 || member === undefined || !isDegraded(member))
      this.#local.awareness.add(relays === 0 ? 1 : pendingRelays.size)
    // If the member restarted meanwhile, the failed probe proves nothing about the new process.
    const isReplaced = member?.epoch !== probe.epoch
    // A reply from any relay shows that our network works. A local error then concerns the target (no route, or its name is
    // gone).
    const isOurFault = probe.triage === 'local' && pendingRelays.size === relays
    if (isOurFault || isReplaced) return
    // A silent relay may have failed with the target. Probe it now, because random probing is slow to find all of a mass failure.
    const [silent] = pendingRelays
    if (silent !== undefined && pendingRelays.size < relays && this.underWay < relayChecksMax) this.check(silent)
    this.#onResult(probe.id, probe.triage === undefined || probe.triage === 'local' ? 'silent' : probe.triage)
  }

  #end(probe: Probe): void {
    for (const timer of probe.timers) this.#local.timers.cancel(timer)
    this.#probes.delete(probe.seq)
    this.#probed.delete(probe.id)
  }

  #finishRelayedPing(own: number, { requester, seq, target, nack }: RelayedPing): void {
    this.#local.timers.cancel(nack)
    this.#relayedPings.delete(own)
    const member = this.#local.table.get(target)
    const records = member === undefined ? [] : [withoutProfile(member)]
    this.#local.sendSurely(requester, { type: 'heard', seq }, records)
  }

  #datagramPassed(from: NodeId): void {
    this.#hasDatagramAck = true
    this.#misses.delete(from)
    this.#unresponsive.clear()
    if (!this.#local.hasDatagrams) this.#lanesChanged('both')
  }

  /** Records that the member is alive but our datagram or its ack was lost. */
  #missed(id: NodeId): void {
    const member = this.#local.table.get(id)
    if (!this.#local.takesDatagrams(member)) return
    this.#unresponsive.add(id)
    // Count the members that could answer a datagram, up to `unansweredMax`. If that many did not, the fault may be ours.
    const capable = this.#local.someone(
      unansweredMax,
      (other) => isAliveOrSuspect(other) && this.#local.takesDatagrams(other),
    ).length
    if (this.#unresponsive.size >= capable && this.#isDatagramLess()) {
      this.#lanesChanged('stream')
      return
    }
    const misses = this.#misses.get(id) ?? { count: 0, untilMs: 0 }
    misses.count++
    if (misses.count >= missesMax) misses.untilMs = this.#local.nowMs + distrustMs
    this.#misses.set(id, misses)
  }

  /** Whether enough datagrams in a row were lost to conclude that the fault is local. */
  #isDatagramLess(): boolean {
    let misses = 0
    for (const id of this.#unresponsive) misses += this.#misses.get(id)?.count ?? 1
    return misses >= missesMax
  }

  /** While datagrams are blocked, pings a neighbour periodically to see whether they work again. */
  #tryDatagrams(): void {
    const { options, hasDatagrams, nowMs } = this.#local
    if (options.lanes === 'stream' || hasDatagrams || nowMs - this.#triedMs < distrustMs / 2) return
    this.#triedMs = nowMs
    this.#pingLinked()
  }

  /** Pings a random linked member by datagram. Returns false if there is none. */
  #pingLinked(): boolean {
    const { table, random, links } = this.#local
    const linked = table.get(pick(random, [...links]) ?? this.#local.id)
    if (linked?.profile === undefined || linked.id === this.#local.id) return false
    this.#local.send(linked.id, { type: 'ping', seq: this.#nextSeq(), digest: table.digest }, { lane: 'datagram' })
    return true
  }

  /**
   * Switches to links if our last datagram failed and all other members have switched, which leaves no member to test against.
   */
  #giveUpDatagrams(): void {
    if (this.#unresponsive.size === 0 || !this.#local.hasDatagrams) return
    const [other] = this.#local.someone(1, isAliveOrSuspect)
    const [open] = this.#local.someone(1, (member) => isAliveOrSuspect(member) && this.#local.takesDatagrams(member))
    // A lone member concludes nothing: the last peer to leave stopped listening before its links closed.
    if (other !== undefined && open === undefined) this.#lanesChanged('stream')
  }

  #isDistrusted(id: NodeId): boolean {
    return (this.#misses.get(id)?.untilMs ?? 0) > this.#local.nowMs
  }

  #nextSeq(): number {
    this.#seq = (this.#seq + 1) >>> 0
    return this.#seq
  }
}

/** Puts members with working datagrams first. Two members without datagrams may both be undialable, and so have no link. */
function datagramCapableFirst(members: readonly MemberRecord[]): MemberRecord[] {
  const isOpen = ({ profile }: MemberRecord): boolean => profile?.lanes === 'both'
  return [...members.filter(isOpen), ...members.filter((member) => !isOpen(member))]
}

/** Interleaves two lists. */
function interleave<T>(one: readonly T[], other: readonly T[]): T[] {
  const longest = Math.max(one.length, other.length)
  return Array.from({ length: longest }, (_, at) => [...one.slice(at, at + 1), ...other.slice(at, at + 1)]).flat()
}

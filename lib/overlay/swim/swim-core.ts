/**
 * The failure detector that runs in every peer. Members probe each other and spread the results as rumours (gossiped member
 * records). A member's epoch rises when it restarts, and its incarnation when it refutes a report of its failure. Its profile
 * holds its address and metadata. A seed is the peer through which a new member joins. A sync compares two members' tables and
 * exchanges the differences. Packets travel on one of two lanes: UDP datagrams, or links (TCP connections).
 */
import { assert, unreachable } from '../../base/assert.js'
import { SkeinError } from '../../base/errors.js'
import type { NodeId } from '../../base/ids.js'
import type { Random } from '../../base/random.js'
import { AntiEntropy } from './anti-entropy.js'
import type { Coordinate } from './coordinate.js'
import {
  addressOf,
  isAliveOrSuspect,
  isDegraded,
  type MemberProfile,
  type MemberRecord,
  metaBytesMax,
  type ProfileChange,
  type RecordInterner,
  withoutProfile,
} from './member.js'
import { Roster } from './member-table.js'
import type { PeerEvidence, SwimEffect, SwimLane, SwimPacket } from './messages.js'
import type { ResolvedSwimOptions, SupportedLanes } from './options.js'
import { Prober } from './prober.js'
import { RecordUpdater } from './record-updates.js'
import { SwimState } from './shared-state.js'
import { type MemberSnapshot, snapshotOf } from './snapshot.js'
import type { Timer } from './timers.js'

/** A timer this late means that the process stalled. The reply that would cancel the timer may be unread in a socket. */
const lateMs = 50
/** Extra time after a stall for reading pending packets. */
const graceMs = 100
/** Interval and fan-out of contact attempts until the first packet arrives. */
const contactMs = 500
const contactsAtOnce = 3
/** How long to wait for a seed's sync request. A seed that sends none already knows us, or is busy. */
const seedWaitMs = 250
/** The group as a whole tries to contact each dead member about once in this time. */
const healMs = 1000
/** The share of pings to dead members that also dial. Dials cost more, and only a few need to succeed. */
const healDialShare = 0.25
const housekeepingMs = 30_000
/** The records of a reply are spread as rumours only up to this count. */
const spreadRecordsMax = 8
/** Profiles pulled at once. Anti-entropy fetches the rest. */
const profilesMax = 100

export interface SwimConfig {
  readonly id: NodeId
  /** How often a process was started under this id, from 1. Records of a later start override those of an earlier one. */
  readonly epoch: number
  readonly address: string
  readonly meta?: Uint8Array
  readonly options: ResolvedSwimOptions
  readonly random: Random
  /** The members known when this process last ran. Default: none. */
  readonly roster?: Roster
  /** Interns records when many members run in one process. Default: no sharing. */
  readonly share?: RecordInterner
}

/** A member as others should see it. */
export interface MemberView {
  readonly id: NodeId
  readonly epoch: number
  readonly incarnation: number
  /** `degraded` means unresponsive on a reachable host, or flapping. Such a member should get no new work. */
  readonly state: 'alive' | 'degraded' | 'suspect' | 'dead' | 'left'
  readonly address: string | undefined
  readonly lanes: SupportedLanes | undefined
  readonly meta: Uint8Array
  readonly accusers: readonly NodeId[]
}

/**
 * SWIM with the Lifeguard extensions, without timers or sockets. Each input takes the current time and returns the effects for
 * the caller to perform. `wakeAtMs` says when to call `tick`.
 * @see Das et al., SWIM (DSN 2002); Dadgar et al., Lifeguard (arXiv 1707.00788)
 */
export class SwimCore {
  readonly #local: SwimState
  readonly #prober: Prober
  readonly #updater: RecordUpdater
  readonly #sync: AntiEntropy
  /** The roster already has our current epoch, so no announcement is needed. */
  readonly #isKnown: boolean
  /** The roster has no record of this member from any epoch. */
  readonly #isNew: boolean
  /** Tombstones from the previous run, whose age the core does not know. */
  readonly #gone: readonly MemberRecord[]
  readonly #lastContact = new Map<NodeId, number>()
  #isStarted = false
  #nextContact: Timer | undefined
  /** The timer for the next attempt to reach a dead member, and the dead count when it was set. */
  #nextHeal: Timer | undefined
  #deadCountAtSchedule = 0
  #hasReceivedPacket = false

  /** @throws {SkeinError} ERR_SKEIN_TOO_LARGE (`meta` over 512 bytes) */
  constructor(config: SwimConfig) {
    const { id, epoch, address, meta = new Uint8Array(), options, random, roster = Roster.empty, share = noInterning } = config
    assert(Number.isInteger(epoch) && epoch > 0, 'an epoch counts from 1')
    checkMeta(meta)
    const profile: MemberProfile = { version: 1, address, lanes: options.lanes, meta }
    const self: MemberRecord = { id, epoch, incarnation: 1, state: 'alive', profileVersion: 1, profile, accusations: [] }
    this.#isKnown = roster.get(id)?.epoch === epoch
    this.#isNew = roster.get(id) === undefined
    this.#gone = roster.gone
    this.#local = new SwimState({ self, options, random, roster, share })
    this.#prober = new Prober(
      this.#local,
      (accused, saw) => this.#updater.suspicions.accuse(accused, saw),
      (lanes) => this.#change({ lanes }),
    )
    this.#sync = new AntiEntropy(this.#local, (death) => this.#updater.probeIfHealing(death))
    this.#updater = new RecordUpdater(this.#local, this.#prober)
  }

  /** When `tick` is due; infinite when nothing is. */
  get wakeAtMs(): number {
    return this.#local.timers.nextMs
  }

  get id(): NodeId {
    return this.#local.id
  }

  /** The Lifeguard health score, from 0 (healthy) to 8. */
  get healthScore(): number {
    return this.#local.awareness.score
  }

  get coordinate(): Coordinate {
    return this.#prober.coordinate
  }

  /** The coordinate from the member's last timed ack. */
  coordinateOf(id: NodeId): Coordinate | undefined {
    return this.#prober.coordinateOf(id)
  }

  /** Members alive or suspect, ourselves included. */
  get hereCount(): number {
    return this.#local.table.hereCount
  }

  /** A hash that is equal on members that agree about all alive and suspect members. */
  get digest(): number {
    return this.#local.table.digest
  }

  /** Rumours still to be passed on, suspicions and probes open. */
  get load(): { readonly rumours: number; readonly suspicions: number; readonly probes: number } {
    return { rumours: this.#local.rumours.size, suspicions: this.#updater.suspicions.size, probes: this.#prober.underWay }
  }

  /** Sync requests left unanswered because the budget was exhausted. */
  get leftOpen(): number {
    return this.#sync.leftOpen
  }

  /** When a packet of this member itself last arrived. */
  heardMs(id: NodeId): number | undefined {
    return this.#lastContact.get(id)
  }

  /** The approximate time until an unresponsive member is suspected. Detection takes a few seconds more while the group forms. */
  get noticeMs(): number {
    return this.#local.awareness.scale(2 * this.#local.options.probeIntervalMs)
  }

  record(id: NodeId): MemberRecord | undefined {
    return this.#local.table.get(id)
  }

  member(id: NodeId): MemberView | undefined {
    const record = this.record(id)
    return record === undefined ? undefined : this.#view(record)
  }

  members(): MemberView[] {
    return [...this.#local.table].map((record) => this.#view(record))
  }

  snapshot(): MemberSnapshot {
    return snapshotOf(this.#local.table)
  }

  /** Starts probing and contacts the members known from the previous run. */
  start(nowMs: number): SwimEffect[] {
    assert(!this.#isStarted, 'a core starts once')
    this.#isStarted = true
    return this.#step(nowMs, () => {
      this.#prober.start(() => this.#quietUntilMs)
      this.#local.after(housekeepingMs, () => this.#housekeep())
      if (this.#gone.length > 0) this.#local.after(this.#local.options.tombstoneMs, () => this.#updater.forget(this.#gone))
      this.#updater.neighbours.announce()
      if (this.#isKnown) return
      // A first join is gossiped at a low rate, and a restart urgently.
      this.#local.spread(this.#local.self, this.#isNew ? 'calm' : 'pressing')
      this.#contactMembers()
    })
  }

  /** Runs the due timers. A late tick postpones them instead: see `#catchUp`. */
  tick(nowMs: number): SwimEffect[] {
    return this.#step(nowMs, () => {
      const { timers } = this.#local
      for (let timer = timers.takeDue(nowMs); timer !== undefined; timer = timers.takeDue(nowMs)) {
        const { callback, about } = timer
        timer.callback = undefined
        callback?.(nowMs, about)
      }
    })
  }

  /** Handles a packet. Ignores packets for another member and packets from removed members. */
  receive(nowMs: number, packet: SwimPacket, lane: SwimLane): SwimEffect[] {
    return this.#step(nowMs, () => {
      const { from, to, records, message } = packet
      if (to !== this.#local.id || from === this.#local.id || this.#updater.removed.has(from)) return
      this.#hasReceivedPacket = true
      this.#updater.recordContact(from, packet.epoch)
      // `share` is a sync reply. The records of a large one count as `history`, and are not gossiped further.
      const origin = message.type === 'share' ? (records.length > spreadRecordsMax ? 'history' : 'answer') : 'news'
      let changes = 0
      const updatesBefore = this.#local.updateCount
      for (const record of records) if (this.#updater.learn(record, origin, from)) changes++
      if (message.type === 'share') this.#sync.learned(changes)
      this.#sync.countUpdates(this.#local.updateCount - updatesBefore)
      if (this.#checkSender(packet)) this.#respond(packet, lane)
    })
  }

  /**
   * Handles evidence about a peer from links and dials.
   * @param dialledAt the peer's address, if we dialled the new link
   */
  evidence(nowMs: number, peer: NodeId, saw: PeerEvidence, dialledAt?: string): SwimEffect[] {
    return this.#step(nowMs, () => {
      if (peer === this.#local.id) return
      const { links, table, introductions } = this.#local
      const { suspicions } = this.#updater
      const { dialability } = suspicions
      const current = table.get(peer)
      if (saw === 'linked') {
        links.add(peer)
        if (dialledAt !== undefined) dialability.accepted(peer, dialledAt)
        // Test whether the peer accepts connections. Only then can a later refusal show that it has died.
        dialability.check(peer)
        if (current === undefined && dialledAt === undefined) introductions.came(peer)
        // An unknown peer is either our seed or a member that joins through us.
        const isNew = current === undefined || !isAliveOrSuspect(current)
        if (table.size === 1 && dialledAt !== undefined) this.#awaitSeedSync(peer)
        else if (isNew || table.hereCount === 1 || !(this.#hasReceivedPacket || this.#isKnown)) this.#sync.requestSync(peer)
        return
      }
      if (saw === 'closed' || saw === 'reset' || saw === 'expired') {
        links.delete(peer)
        introductions.went(peer)
        dialability.linkEnded(peer)
        if (saw === 'closed' || current?.profile === undefined || !isAliveOrSuspect(current)) return
        // A new connection shows within milliseconds whether the process died or only the link. Without datagrams, no other
        // member may be able to check.
        this.#local.triage(current)
        this.#prober.check(peer)
        return
      }
      this.#prober.onTriage(peer, saw)
      if (saw === 'accepting') dialability.accepted(peer)
      // Ignore a refusal while a link is up. A dead process has no links, and a peer that only dials out always refuses.
      if (saw === 'refused' && !links.has(peer)) suspicions.refused(peer)
    })
  }

  /** Sends sync requests to these members, over a link or to their known address. */
  join(nowMs: number, peers: readonly NodeId[]): SwimEffect[] {
    return this.#step(nowMs, () => {
      for (const peer of peers) this.#sync.requestSync(peer)
    })
  }

  /** Announces that we leave. Keep ticking for about a second while the rumour spreads. */
  leave(nowMs: number): SwimEffect[] {
    return this.#step(nowMs, () => this.#updater.leave())
  }

  /** Changes our profile. @throws {SkeinError} ERR_SKEIN_TOO_LARGE */
  update(nowMs: number, change: ProfileChange): SwimEffect[] {
    checkMeta(change.meta ?? new Uint8Array())
    return this.#step(nowMs, () => this.#change(change))
  }

  /** Call after the host slept or its wall clock jumped. Refreshes our stale view without accusing any member. */
  woke(nowMs: number): SwimEffect[] {
    return this.#step(nowMs, () => {
      this.#prober.reset()
      this.#updater.suspicions.restart()
      this.#updater.publishIncarnation()
      this.#hasReceivedPacket = false
      this.#contactMembers()
    })
  }

  /**
   * Forgets removed members, and ignores their packets and records while they are listed.
   * @param ids the complete list of removed members
   */
  remove(nowMs: number, ids: readonly NodeId[]): SwimEffect[] {
    return this.#step(nowMs, () => {
      const { removed } = this.#updater
      for (const id of ids) if (!removed.has(id)) this.#updater.remove(id)
      const named = new Set(ids)
      for (const id of removed) if (!named.has(id)) removed.delete(id)
    })
  }

  /** Waits for the seed to start the sync. If both sides started one, we would receive every record twice. */
  #awaitSeedSync(peer: NodeId): void {
    this.#local.after(seedWaitMs, () => {
      if (this.#local.table.size === 1) this.#sync.requestSync(peer)
    })
  }

  #change(change: ProfileChange): void {
    if (change.lanes !== undefined) this.#local.emit({ type: 'lanes', lanes: change.lanes })
    this.#updater.publishIncarnation(change)
  }

  /**
   * After a stall, extends all deadlines by the stall plus a grace period. Runs before every input, so that timers which the
   * input starts are not extended.
   */
  #catchUp(nowMs: number): void {
    const { timers, awareness } = this.#local
    const lateByMs = nowMs - timers.nextMs
    if (lateByMs <= lateMs) return
    timers.postpone(lateByMs + graceMs)
    this.#updater.suspicions.postpone(lateByMs)
    this.#prober.postpone(lateByMs + graceMs)
    awareness.add(1)
  }

  #step(nowMs: number, action: () => void): SwimEffect[] {
    this.#catchUp(nowMs)
    this.#local.nowMs = Math.max(nowMs, this.#local.nowMs)
    action()
    this.#updater.neighbours.settle()
    // The timer is off while no member is dead. Reschedule when the dead count doubles, because attempts are then due more often.
    if (this.#local.table.deadCount > 2 * this.#deadCountAtSchedule) this.#healLater()
    return this.#local.takeEffects()
  }

  /**
   * Probing waits while members keep joining, because wake-ups dominate the cost of forming a group on one host. Each newcomer's
   * seed has a link to it and notices a crash. Groups of up to six never wait.
   */
  get #quietUntilMs(): number {
    return this.#local.introductions.reachAll ? this.#updater.neighbours.settledMs : Number.NEGATIVE_INFINITY
  }

  #view(record: MemberRecord): MemberView {
    const { id, epoch, incarnation, state, profile, accusations } = record
    const isDegradedOrFlapping = isDegraded(record) || (state === 'alive' && this.#updater.damper.isDamped(id, this.#local.nowMs))
    return {
      id,
      epoch,
      incarnation,
      state: isDegradedOrFlapping ? 'degraded' : state,
      address: profile?.address,
      lanes: profile?.lanes,
      meta: profile?.meta ?? new Uint8Array(),
      accusers: accusations.map(({ by }) => by),
    }
  }

  /** Checks the sender's epoch and incarnation. Returns false if the message should be ignored. */
  #checkSender({ from, epoch, incarnation, message }: SwimPacket): boolean {
    const current = this.#local.table.get(from)
    // Keep no state for unknown senders, whose ids may be invented.
    if (current !== undefined) this.#lastContact.set(from, Math.trunc(this.#local.nowMs))
    if (current === undefined || epoch > current.epoch) {
      this.#sync.pullMissed(from, [from])
      return true
    }
    if (epoch < current.epoch) {
      // The sender is an outdated process of this member, so send it the newer record.
      this.#updater.sendRecord(from, current)
      return false
    }
    if (incarnation > current.incarnation && (current.state === 'suspect' || current.state === 'dead')) {
      // The higher incarnation refutes the accusation. Any newer profile arrives by rumour or by anti-entropy.
      const { profileVersion } = current
      const alive: MemberRecord = {
        id: from,
        epoch,
        incarnation,
        state: 'alive',
        profileVersion,
        profile: undefined,
        accusations: [],
      }
      this.#updater.learn(alive, 'news', from)
    } else if (!isAliveOrSuspect(current) || current.state === 'suspect') {
      if (message.type !== 'ping') this.#updater.sendRecord(from, current)
      this.#updater.suspicions.recordContact(from)
    }
    return true
  }

  #respond({ from, message, records }: SwimPacket, lane: SwimLane): void {
    switch (message.type) {
      case 'ping':
        this.#prober.onPing(from, message.seq, lane)
        this.#sync.compare(from, message.digest)
        return
      case 'ack':
        this.#prober.onAck(from, message.seq, message.coordinate, lane)
        this.#sync.compare(from, message.digest)
        return
      case 'ping-req':
        this.#prober.onPingReq(from, message.seq, message.target, message.remainingMs)
        return
      case 'heard':
        this.#prober.onHeard(message.seq)
        return
      case 'nack':
        this.#prober.onNack(from, message.seq)
        return
      case 'sync':
        this.#sync.onSync(from, message.buckets)
        return
      case 'briefs':
        this.#sync.onBriefs(from, message.count, message.buckets, message.briefs)
        return
      case 'pull':
        this.#sync.onPull(from, message.ids)
        return
      case 'gossip':
      case 'share':
        this.#pullUnknownProfiles(from, records)
        return
      default:
        unreachable(message)
    }
  }

  /** Pulls the profiles that are missing or outdated for the members in these records. */
  #pullUnknownProfiles(from: NodeId, records: readonly MemberRecord[]): void {
    const wanted: NodeId[] = []
    for (const { id, state } of records) {
      if (state !== 'alive') continue
      const current = this.#local.table.get(id)
      if (current === undefined || !isAliveOrSuspect(current)) continue
      if ((current.profile?.version ?? 0) < current.profileVersion || current.profile === undefined) wanted.push(id)
    }
    if (wanted.length > 0) this.#sync.pullMissed(from, wanted.slice(0, profilesMax))
  }

  /** Contacts a few members at a time until one responds. Used after a restart or a long sleep. */
  #contactMembers(): void {
    this.#local.timers.cancel(this.#nextContact)
    if (this.#hasReceivedPacket || this.#updater.isLeaving) return
    for (const { id } of this.#local.someone(contactsAtOnce, isAliveOrSuspect)) this.#sync.requestSync(id)
    this.#nextContact = this.#local.after(contactMs * (1 + this.#local.random()), () => this.#contactMembers())
  }

  /**
   * Schedules the next attempt to contact a dead member. The interval is scaled so that the whole group tries each about once a
   * second.
   */
  #healLater(): void {
    const { table, timers, random } = this.#local
    timers.cancel(this.#nextHeal)
    this.#deadCountAtSchedule = table.deadCount
    if (this.#deadCountAtSchedule === 0) return
    const intervalMs = healMs * Math.max(1, table.hereCount / this.#deadCountAtSchedule)
    this.#nextHeal = this.#local.after(intervalMs * (0.5 + random()), () => this.#heal())
  }

  /** Pings a random dead member, in case a partition healed or its host came back. */
  #heal(): void {
    const { table, random } = this.#local
    const lost = table.random(random, ({ state, profile }) => state === 'dead' && profile !== undefined)
    if (lost !== undefined) this.#tryAgain(lost)
    this.#healLater()
  }

  #tryAgain(lost: MemberRecord): void {
    const { table, links, random } = this.#local
    const isReached = this.#local.reaches(lost)
    if (isReached) this.#local.send(lost.id, { type: 'ping', seq: 0, digest: table.digest }, { records: [withoutProfile(lost)] })
    // Sometimes dial as well, because a firewall may have started to block the member's datagrams.
    if (links.has(lost.id) || (isReached && random() >= healDialShare)) return
    const [peer, address] = [lost.id, addressOf(lost)]
    if (address !== undefined) this.#local.emit({ type: 'connect', peer, address })
  }

  #housekeep(): void {
    this.#prober.prune(this.#local.nowMs)
    for (const id of this.#lastContact.keys()) if (this.#local.table.get(id) === undefined) this.#lastContact.delete(id)
    this.#updater.prune(this.#local.nowMs)
    this.#sync.prune(this.#local.nowMs)
    // A lone member sends no pings that could carry the queued rumours.
    if (this.#local.table.hereCount === 1 && !this.#updater.isLeaving) this.#local.rumours.clear()
    for (const peer of this.#local.links) this.#updater.suspicions.dialability.check(peer)
    this.#local.after(housekeepingMs, () => this.#housekeep())
  }
}

const noInterning: RecordInterner = (record) => record

/** @throws {SkeinError} ERR_SKEIN_TOO_LARGE */
function checkMeta(meta: Uint8Array): void {
  if (meta.length <= metaBytesMax) return
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', `member meta: ${meta.length} bytes, at most ${metaBytesMax}`, {
    what: 'member meta',
    size: meta.length,
    limit: metaBytesMax,
  })
}

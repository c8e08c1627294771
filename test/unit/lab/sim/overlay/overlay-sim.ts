/**
 * A deterministic simulator for the SWIM failure detector. Each member runs a real `SwimCore`, which does no I/O and returns
 * "effects" that the simulator executes.
 *
 * Packets travel on one of two "lanes": UDP datagrams, or "links" (TCP connections). A "roster" is the member list saved for a
 * restart, and the "epoch" counts a member's starts.
 */
import type { NodeId } from '../../../../../lib/base/ids.js'
import { type Random, seededRandom } from '../../../../../lib/base/random.js'
import { EventQueue } from '../../../../../lib/lab/sim/event-queue.js'
import { sealBytes } from '../../../../../lib/overlay/datagram/index.js'
import {
  type MemberRecord,
  type PeerEvidence,
  packetBytes,
  type ResolvedSwimOptions,
  Roster,
  resolveSwimOptions,
  reviseMember,
  rosterOf,
  SwimCore,
  type SwimEffect,
  type SwimEvent,
  type SwimLane,
  type SwimOptions,
  type SwimPacket,
} from '../../../../../lib/overlay/swim/index.js'
import { type Conditions, healthyNetwork, OverlayNetwork } from './conditions.js'
import { RecordPool } from './record-pool.js'

/** Bytes a link adds to one message: frame, channel, TLS record. */
const frameBytes = 35
/** An unresponsive link is closed after this time. */
const keepAliveMs = 15_000
const redialMs = 1000
/** Packets a socket keeps for a process that does not read; more are lost. */
const inboxMax = 600

export interface OverlaySimOptions {
  readonly members: number
  readonly seed: number
  readonly swim?: SwimOptions
  readonly conditions?: Partial<Conditions>
  /**
   * `formed` (default): all members know each other and have their links. `cold`: each member knows only itself. `apart`: even
   * and odd members have long been partitioned, and each half considers the other dead.
   */
  readonly begin?: 'formed' | 'cold' | 'apart'
}

/** `down`: the process is dead and its host refuses connections. `gone`: the host does not respond either. */
export type MemberPhase = 'up' | 'down' | 'gone'

interface SimMember {
  readonly index: number
  readonly id: NodeId
  phase: MemberPhase
  epoch: number
  core: SwimCore
  pausedUntil: number
  /** Minimum and maximum time for which a slow member blocks on each packet. */
  slowMs: readonly [number, number] | undefined
  readonly inbox: (() => void)[]
  /** The members linked to this member. */
  readonly links: Set<number>
  wakeAt: number
  /** The members to which its core wants to keep links open. */
  neighbours: readonly NodeId[]
  hasLocalFault: boolean
  isDeafToDatagrams: boolean
  /** The member is behind a firewall that refuses inbound connections. */
  isHidden: boolean
  savedRoster: Roster | undefined
  sentPackets: number
  sentBytes: number
}

type SimEvent =
  | { readonly type: 'timer'; readonly member: SimMember; readonly epoch: number }
  | { readonly type: 'arrive'; readonly member: SimMember; readonly packet: SwimPacket; readonly lane: SwimLane }
  | { readonly type: 'act'; readonly callback: () => void }

/** A membership event as one member observed it. */
export interface SimObservation {
  readonly atMs: number
  readonly observer: number
  readonly subject: number
  readonly event: SwimEvent
}

/** Runs up to thousands of members in one thread, in virtual time, with faults on request. Members are identified by index. */
export class OverlaySim {
  readonly network: OverlayNetwork
  readonly options: ResolvedSwimOptions
  readonly #random: Random
  readonly #seed: number
  readonly #queue = new EventQueue<SimEvent>()
  readonly #members: SimMember[] = []
  readonly #indexes = new Map<NodeId, number>()
  /** Saved rosters by digest, so that thousands of members with the same table share one roster. */
  readonly #rosters = new Map<string, Roster>()
  readonly #pool: RecordPool
  readonly #watchers: ((observation: SimObservation) => void)[] = []

  constructor({ members, seed, swim, conditions, begin = 'formed' }: OverlaySimOptions) {
    this.#seed = seed
    this.#random = seededRandom(seed)
    this.#pool = new RecordPool(members)
    this.options = resolveSwimOptions(swim)
    this.network = new OverlayNetwork({ ...healthyNetwork, ...conditions }, this.#random)
    const ids = idsOf(members, this.#random)
    const fresh = begin === 'cold' ? [] : ids.map((id, index) => freshRecord(id, index, this.options))
    const rosters = begin === 'apart' ? sides.map((side) => new Roster(seenFrom(side, fresh))) : [new Roster(fresh)]
    if (begin === 'apart') this.network.split(new Map(ids.map((_, index) => [index, index % sides.length])))
    for (const [index, id] of ids.entries()) {
      this.#indexes.set(id, index)
      this.#members.push(this.#member(index, id, rosters[index % rosters.length] as Roster))
    }
    // A formed cluster already has its links, so create them instantly.
    const isFormed = begin !== 'cold'
    for (const member of this.#members) this.#runEffects(member, member.core.start(0), isFormed)
  }

  get nowMs(): number {
    return this.#queue.now
  }

  get size(): number {
    return this.#members.length
  }

  /** The packets and bytes that all members have sent so far, including the overhead of encryption and framing. */
  get sent(): { readonly packets: number; readonly bytes: number } {
    let [packets, bytes] = [0, 0]
    for (const { sentPackets, sentBytes } of this.#members) {
      packets += sentPackets
      bytes += sentBytes
    }
    return { packets, bytes }
  }

  idOf(index: number): NodeId {
    return this.#at(index).id
  }

  indexOf(id: NodeId): number {
    return this.#indexes.get(id) ?? -1
  }

  core(index: number): SwimCore {
    return this.#at(index).core
  }

  phase(index: number): MemberPhase {
    return this.#at(index).phase
  }

  isPaused(index: number): boolean {
    return this.#at(index).pausedUntil > this.nowMs
  }

  /** Members whose process runs. */
  live(): number[] {
    return this.#members.filter(({ phase }) => phase === 'up').map(({ index }) => index)
  }

  /** True when all running members know each other and have identical tables. */
  get isConverged(): boolean {
    const live = this.#members.filter(({ phase }) => phase === 'up')
    const first = live[0]?.core
    return first !== undefined && live.every(({ core }) => core.hereCount === live.length && core.digest === first.digest)
  }

  watch(watcher: (observation: SimObservation) => void): void {
    this.#watchers.push(watcher)
  }

  /** Runs `callback` after `delayMs` of virtual time. */
  after(delayMs: number, callback: () => void): void {
    this.#queue.after(delayMs, { type: 'act', callback })
  }

  run(durationMs: number): void {
    this.runUntil(() => false, durationMs)
  }

  /** Runs until `isDone` or `durationMs` have passed; returns the time it took, undefined when it was not done. */
  runUntil(isDone: () => boolean, durationMs: number, everyMs = 10): number | undefined {
    const start = this.nowMs
    const end = start + durationMs
    let [isOver, response] = [false, undefined as number | undefined]
    const check = (): void => {
      if (isDone()) [isOver, response] = [true, this.nowMs - start]
      else if (this.nowMs >= end) isOver = true
      else this.after(Math.min(everyMs, end - this.nowMs), check)
    }
    // The first check comes after `everyMs`, or at the end of a shorter run.
    this.after(durationMs <= everyMs ? durationMs : Math.min(everyMs, durationMs), check)
    while (!isOver) {
      const event = this.#queue.next()
      if (event === undefined) break
      this.#handleEvent(event)
    }
    return response
  }

  /** The process dies; its machine closes its connections and refuses new ones. */
  kill(index: number): void {
    const member = this.#at(index)
    this.#stop(member, 'down')
    for (const other of this.#linkedTo(member)) {
      unlink(member, other)
      if (this.network.isOpen(index, other.index)) this.#evidenceAfter(this.network.segment(), other, member.id, 'reset')
      else this.#evidenceAfter(keepAliveMs, other, member.id, 'expired')
    }
  }

  /** The host loses power and stops responding, so the others' links to it time out. */
  powerOff(index: number): void {
    const member = this.#at(index)
    this.#stop(member, 'gone')
    for (const other of this.#linkedTo(member)) {
      unlink(member, other)
      this.#evidenceAfter(keepAliveMs * (0.5 + this.#random()), other, member.id, 'expired')
    }
  }

  /** Restarts the process from its saved roster, with the next epoch. */
  restart(index: number): void {
    const member = this.#at(index)
    if (member.phase === 'up') this.kill(index)
    member.phase = 'up'
    member.epoch++
    member.pausedUntil = 0
    member.inbox.length = 0
    member.core = this.#newCore(member, member.savedRoster ?? Roster.empty)
    member.wakeAt = Number.POSITIVE_INFINITY
    this.#runEffects(member, member.core.start(this.nowMs))
  }

  /** Pauses the process while its host stays up. On resume, timers fire before packets are read, as in Node. */
  pause(index: number, durationMs: number): void {
    const member = this.#at(index)
    member.pausedUntil = this.nowMs + durationMs
    this.after(durationMs, () => this.#resume(member))
  }

  /** Makes each packet block the member, timers included, for a time in this range. Undefined restores normal speed. */
  slow(index: number, perPacketMs: readonly [number, number] | undefined): void {
    this.#at(index).slowMs = perPacketMs
  }

  /** Makes all of the member's network operations fail with a local error. */
  setLocalFault(index: number, hasFault: boolean): void {
    this.#at(index).hasLocalFault = hasFault
  }

  /** Blocks or unblocks datagrams to and from the member. */
  filterDatagrams(index: number, filter: 'on' | 'off' = 'on'): void {
    this.#at(index).isDeafToDatagrams = filter === 'on'
  }

  /** Refuses new inbound connections to the member. Outbound dials and existing links still work. */
  hide(index: number): void {
    this.#at(index).isHidden = true
  }

  /** Runs `callback` on a member's core and carries out the effects. */
  command(index: number, callback: (core: SwimCore, nowMs: number) => readonly SwimEffect[]): void {
    const member = this.#at(index)
    this.#runEffects(member, callback(member.core, this.nowMs))
  }

  /** Links two members that do not know each other yet, as in a join. */
  connect(from: number, to: number): void {
    this.#dial(this.#at(from), this.#at(to))
  }

  #at(index: number): SimMember {
    const member = this.#members[index]
    if (member === undefined) throw new Error(`no member ${index}: there are ${this.#members.length}`)
    return member
  }

  #member(index: number, id: NodeId, roster: Roster): SimMember {
    const blank = { index, id, epoch: 1 }
    return {
      ...blank,
      phase: 'up',
      core: this.#newCore(blank, roster),
      pausedUntil: 0,
      slowMs: undefined,
      inbox: [],
      links: new Set(),
      wakeAt: Number.POSITIVE_INFINITY,
      neighbours: [],
      hasLocalFault: false,
      isDeafToDatagrams: false,
      isHidden: false,
      savedRoster: undefined,
      sentPackets: 0,
      sentBytes: 0,
    }
  }

  #newCore({ index, id, epoch }: Pick<SimMember, 'index' | 'id' | 'epoch'>, roster: Roster): SwimCore {
    const random = seededRandom(this.#seed * 1_000_003 + index * 101 + epoch)
    return new SwimCore({ id, epoch, address: addressOf(index), options: this.options, random, roster, share: this.#pool.share })
  }

  #handleEvent(event: SimEvent): void {
    switch (event.type) {
      case 'act':
        event.callback()
        return
      case 'timer': {
        const { member } = event
        if (member.phase !== 'up' || member.epoch !== event.epoch || member.wakeAt > this.nowMs) return
        member.wakeAt = Number.POSITIVE_INFINITY
        // A paused process runs its timers on resume, and a slow process after the current packet.
        if (member.pausedUntil > this.nowMs || member.inbox.length > 0) return
        this.#runEffects(member, member.core.wakeAtMs <= this.nowMs ? member.core.tick(this.nowMs) : [])
        return
      }
      case 'arrive': {
        const { member, packet, lane } = event
        if (this.#isBusy(member)) this.#queueUp(member, () => member.core.receive(this.nowMs, packet, lane))
        else if (member.phase === 'up') this.#runEffects(member, member.core.receive(this.nowMs, packet, lane))
      }
    }
  }

  #isBusy({ pausedUntil, slowMs }: SimMember): boolean {
    return slowMs !== undefined || pausedUntil > this.nowMs
  }

  /** Queues input for a paused or slow process. */
  #queueUp(member: SimMember, read: () => readonly SwimEffect[]): void {
    if (member.phase !== 'up') return
    if (member.inbox.length >= inboxMax) return
    const { epoch } = member
    member.inbox.push(() => {
      if (member.epoch === epoch) this.#runEffects(member, read())
    })
    if (member.slowMs !== undefined && member.inbox.length === 1) this.#readNext(member)
  }

  /** Blocks for a while, reads one packet, fires due timers, and continues with the next packet. */
  #readNext(member: SimMember): void {
    const [least, most] = member.slowMs ?? [0, 0]
    this.after(least + this.#random() * (most - least), () => {
      if (member.phase !== 'up' || member.pausedUntil > this.nowMs) return
      member.inbox.shift()?.()
      if (member.core.wakeAtMs <= this.nowMs) this.#runEffects(member, member.core.tick(this.nowMs))
      if (member.inbox.length > 0) this.#readNext(member)
    })
  }

  #resume(member: SimMember): void {
    if (member.phase !== 'up' || member.pausedUntil > this.nowMs) return
    if (member.core.wakeAtMs <= this.nowMs) this.#runEffects(member, member.core.tick(this.nowMs))
    else this.#wakeLater(member)
    const unread = member.inbox.splice(0)
    for (const read of unread) read()
  }

  #stop(member: SimMember, phase: 'down' | 'gone'): void {
    member.savedRoster = this.#rosterOf(member.core)
    member.phase = phase
    member.inbox.length = 0
  }

  #runEffects(member: SimMember, effects: readonly SwimEffect[], isInstant = false): void {
    for (const effect of effects) {
      switch (effect.type) {
        case 'send':
          this.#send(member, effect.packet, effect.lane)
          break
        case 'triage':
          this.#triage(member, effect.peer, effect.timeoutMs)
          break
        case 'neighbours':
          member.neighbours = effect.peers.map(({ id }) => id)
          for (const { id } of effect.peers) this.#ensureLink(member, this.#at(this.indexOf(id)), isInstant)
          break
        case 'connect':
          this.#dial(member, this.#at(this.indexOf(effect.peer)))
          break
        case 'event':
          this.#emit(member, effect.event)
          break
        case 'lanes':
        case 'outbid':
          break
      }
    }
    this.#wakeLater(member)
  }

  #emit(member: SimMember, event: SwimEvent): void {
    if (this.#watchers.length === 0) return
    const observation = { atMs: this.nowMs, observer: member.index, subject: this.indexOf(event.member.id), event }
    for (const watcher of this.#watchers) watcher(observation)
  }

  #wakeLater(member: SimMember): void {
    if (member.phase !== 'up') return
    const { wakeAtMs } = member.core
    if (wakeAtMs >= member.wakeAt || !Number.isFinite(wakeAtMs)) return
    member.wakeAt = wakeAtMs
    this.#queue.after(Math.max(0, wakeAtMs - this.nowMs), { type: 'timer', member, epoch: member.epoch })
  }

  #send(member: SimMember, packet: SwimPacket, lane: SwimLane): void {
    const to = this.#members[this.indexOf(packet.to)]
    if (to === undefined || member.hasLocalFault) return
    member.sentPackets++
    member.sentBytes += packetBytes(packet) + (lane === 'datagram' ? sealBytes : frameBytes)
    if (lane === 'datagram') {
      if (member.isDeafToDatagrams || to.isDeafToDatagrams) return
      for (const delayMs of this.network.datagram(member.index, to.index))
        this.#queue.after(delayMs, { type: 'arrive', member: to, packet, lane })
      return
    }
    if (!member.links.has(to.index)) return
    if (this.network.isOpen(member.index, to.index) && this.network.isOpen(to.index, member.index)) {
      this.#queue.after(this.network.segment(), { type: 'arrive', member: to, packet, lane })
      return
    }
    this.after(keepAliveMs, () => this.#expireLink(member, to))
  }

  /** Times out a partitioned link at both ends. */
  #expireLink(one: SimMember, other: SimMember): void {
    const { index: a } = one
    const { index: b } = other
    if (this.network.isOpen(a, b) && this.network.isOpen(b, a)) return
    if (!one.links.has(b)) return
    unlink(one, other)
    this.#evidenceAfter(0, one, other.id, 'expired')
    this.#evidenceAfter(0, other, one.id, 'expired')
    if (one.neighbours.includes(other.id)) this.#ensureLink(one, other)
    if (other.neighbours.includes(one.id)) this.#ensureLink(other, one)
  }

  /** Simulates a TCP connection attempt to `peer`, and reports to the core whether it was accepted, refused or timed out. */
  #triage(member: SimMember, peer: NodeId, timeoutMs: number): void {
    const to = this.#at(this.indexOf(peer))
    if (member.hasLocalFault) {
      this.#evidenceAfter(0, member, peer, 'local')
      return
    }
    const delayMs = to.phase === 'gone' ? undefined : this.network.connection(member.index, to.index, timeoutMs)
    if (delayMs === undefined || delayMs > timeoutMs) this.#evidenceAfter(timeoutMs, member, peer, 'silent')
    else {
      const { epoch } = member
      this.after(delayMs, () => {
        const isRefused = to.phase === 'down' || to.isHidden || this.network.isRejecting(member.index, to.index)
        const saw = to.phase === 'gone' ? 'silent' : isRefused ? 'refused' : 'accepting'
        if (member.epoch === epoch) this.#evidenceAfter(0, member, peer, saw)
      })
    }
  }

  /**
   * After `delayMs`, tells the member's core what happened to a connection with `peer`, unless the member has restarted
   * meanwhile.
   */
  #evidenceAfter(delayMs: number, member: SimMember, peer: NodeId, saw: PeerEvidence, dialledAt?: string): void {
    const { epoch } = member
    this.after(delayMs, () => {
      if (member.epoch !== epoch) return
      if (this.#isBusy(member)) this.#queueUp(member, () => member.core.evidence(this.nowMs, peer, saw, dialledAt))
      else if (member.phase === 'up') this.#runEffects(member, member.core.evidence(this.nowMs, peer, saw, dialledAt))
    })
  }

  /** Dials a neighbour, and retries as long as the member wants the link. */
  #ensureLink(member: SimMember, to: SimMember, isInstant = false): void {
    if (member.links.has(to.index)) return
    if (isInstant) {
      link(member, to)
      this.#evidenceAfter(0, member, to.id, 'linked', addressOf(to.index))
      this.#evidenceAfter(0, to, member.id, 'linked')
      return
    }
    const { epoch } = member
    this.#dial(member, to)
    this.after(redialMs * (0.5 + this.#random()), () => {
      const isWanted = member.phase === 'up' && member.epoch === epoch && member.neighbours.includes(to.id)
      if (isWanted) this.#ensureLink(member, to)
    })
  }

  #dial(member: SimMember, to: SimMember): void {
    if (to.phase !== 'up' || to.pausedUntil > this.nowMs || member.hasLocalFault || to.hasLocalFault) return
    const delayMs = this.network.connection(member.index, to.index, redialMs)
    if (delayMs === undefined || this.network.isRejecting(member.index, to.index)) return
    if (to.isHidden) {
      this.#evidenceAfter(delayMs, member, to.id, 'refused')
      return
    }
    const epochs = [member.epoch, to.epoch]
    this.after(2 * delayMs, () => {
      const isStill = member.phase === 'up' && to.phase === 'up' && member.epoch === epochs[0] && to.epoch === epochs[1]
      if (!isStill || member.links.has(to.index)) return
      link(member, to)
      this.#evidenceAfter(0, member, to.id, 'linked', addressOf(to.index))
      this.#evidenceAfter(0, to, member.id, 'linked')
    })
  }

  #linkedTo({ links }: SimMember): SimMember[] {
    return [...links].sort((one, other) => one - other).map((index) => this.#at(index))
  }

  /** The roster that the member would load from disk on restart. */
  #rosterOf(core: SwimCore): Roster {
    const known = `${core.digest}/${core.members().length}`
    const saved = this.#rosters.get(known) ?? rosterOf(core.snapshot())
    this.#rosters.set(known, saved)
    return saved
  }
}

function link(one: SimMember, other: SimMember): void {
  one.links.add(other.index)
  other.links.add(one.index)
}

function unlink(one: SimMember, other: SimMember): void {
  one.links.delete(other.index)
  other.links.delete(one.index)
}

function addressOf(index: number): string {
  return `10.${index >> 16}.${(index >> 8) & 255}.${index & 255}:4000`
}

function freshRecord(id: NodeId, index: number, { lanes }: ResolvedSwimOptions): MemberRecord {
  const profile = { version: 1, address: addressOf(index), lanes, meta: new Uint8Array() }
  return { id, epoch: 1, incarnation: 1, state: 'alive', profileVersion: 1, profile, accusations: [] }
}

const sides = [0, 1]

/** One half's records after a long partition: each member of the other half is dead, with two accusers. */
function seenFrom(side: number, fresh: readonly MemberRecord[]): MemberRecord[] {
  const isOurs = (index: number): boolean => index % sides.length === side
  const ours = fresh.filter((_, index) => isOurs(index)).map(({ id }) => id)
  const accusations = ours
    .slice(0, 2)
    .sort()
    .map((by) => ({ by, saw: 'silent' as const }))
  return fresh.map((record, index) => (isOurs(index) ? record : reviseMember(record, { state: 'dead', accusations })))
}

function idsOf(count: number, random: Random): NodeId[] {
  const alphabet = '0123456789abcdefghijklmnopqrstuvwxyz'
  const ids = new Set<string>()
  while (ids.size < count) {
    let id = ''
    while (id.length < 12) id += alphabet[Math.floor(random() * alphabet.length)]
    ids.add(id)
  }
  return [...ids] as NodeId[]
}

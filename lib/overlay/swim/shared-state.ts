/**
 * The state and send helpers that the parts of the SWIM failure detector share. Sending only queues an effect, which the runner
 * performs. Packets go by UDP datagram or over a link (a TCP connection), and rumours (gossiped member records) are piggybacked
 * on them.
 */
import type { NodeId } from '../../base/ids.js'
import type { Random } from '../../base/random.js'
import { Awareness } from './awareness.js'
import { GossipRounds } from './gossip-rounds.js'
import { JoinAnnouncer } from './join-announcer.js'
import { addressOf, type MemberRecord, type RecordInterner } from './member.js'
import { MemberTable, type Roster } from './member-table.js'
import type { SwimEffect, SwimLane, SwimMessage } from './messages.js'
import { type ResolvedSwimOptions, transmissionsOf } from './options.js'
import { packetBytes, recordBytes } from './record-bytes.js'
import { Rumours, type RumourUrgency } from './rumours.js'
import { type Timer, Timers } from './timers.js'

export interface SwimSendOptions {
  readonly lane?: SwimLane
  /** Records this packet is about; rumours fill what space is left. */
  readonly records?: readonly MemberRecord[]
}

/** Packet size for records sent over a link, where the MTU does not apply. */
const linkPacketBytesMax = 16_384

/** The message types on which rumours are piggybacked. */
const piggybackTypes: ReadonlySet<SwimMessage['type']> = new Set(['ping', 'ack', 'gossip'])

export interface SwimStateConfig {
  readonly self: MemberRecord
  readonly options: ResolvedSwimOptions
  readonly random: Random
  /** The members known at the start. */
  readonly roster: Roster
  readonly share: RecordInterner
}

/** State shared by all parts of the SWIM core: our identity, the member table, the time and the pending effects. */
export class SwimState {
  readonly id: NodeId
  readonly options: ResolvedSwimOptions
  readonly random: Random
  readonly table: MemberTable
  /** Interns a record, so that many members in one process can share equal records. */
  readonly share: RecordInterner
  /** Our own health score, which lengthens timeouts while our probes seem unreliable. */
  readonly awareness = new Awareness()
  readonly rumours: Rumours
  readonly timers = new Timers()
  /** Peers to which a link is up. */
  readonly links = new Set<NodeId>()
  /** Announces the members that join through this node. */
  readonly introductions: JoinAnnouncer
  nowMs = 0
  /** The running count of urgent rumours: changes and new accusations about known members. */
  updateCount = 0
  #effects: SwimEffect[] = []
  readonly #rounds: GossipRounds

  constructor({ self, options, random, roster, share }: SwimStateConfig) {
    this.id = self.id
    this.share = share
    this.options = options
    this.random = random
    this.table = new MemberTable(roster)
    this.table.set(self)
    this.rumours = new Rumours(self.id)
    this.introductions = new JoinAnnouncer(this)
    this.#rounds = new GossipRounds(this)
  }

  /** Our own record; its profile is never missing. */
  get self(): MemberRecord {
    return this.table.get(this.id) as MemberRecord
  }

  emit(effect: SwimEffect): void {
    this.#effects.push(effect)
  }

  takeEffects(): SwimEffect[] {
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  after(delayMs: number, callback: (nowMs: number) => void): Timer {
    return this.timers.at(this.nowMs + delayMs, callback)
  }

  /** False if our datagrams are disabled or were found to be blocked. */
  get hasDatagrams(): boolean {
    return this.self.profile?.lanes === 'both'
  }

  /** True when datagrams can carry a packet to this member. */
  takesDatagrams(member: MemberRecord | undefined): boolean {
    return this.hasDatagrams && member?.profile?.lanes === 'both'
  }

  /** True if a packet can be sent to the member directly, by link or datagram. */
  reaches(member: MemberRecord): boolean {
    return this.links.has(member.id) || this.takesDatagrams(member)
  }

  /** Prefers the link, which may be slower than a datagram but is reliable. */
  sendSurely(to: NodeId, message: SwimMessage, records: readonly MemberRecord[] = []): void {
    this.send(to, message, this.links.has(to) ? { lane: 'link', records } : { records })
  }

  /** Sends by datagram if possible, otherwise by link. Drops the packet if neither is available. */
  send(to: NodeId, message: SwimMessage, { lane, records = [] }: SwimSendOptions = {}): void {
    const member = this.table.get(to)
    const best = lane ?? (this.takesDatagrams(member) ? 'datagram' : 'link')
    if (best === 'link' && !this.links.has(to)) return
    const { epoch, incarnation } = this.self
    const packet = { to, from: this.id, epoch, incarnation, message, records }
    // Do not waste rumour transmissions on a member that may be gone. An ack is safe, because its recipient has just pinged us.
    const isRecipientInDoubt = records.length > 0 && member !== undefined && member.state !== 'alive' && message.type !== 'ack'
    const carries = this.rumours.size > 0 && !isRecipientInDoubt && piggybackTypes.has(message.type)
    if (best === 'datagram' || carries) {
      let availableBytes = this.options.packetBytesMax - packetBytes(packet)
      if (best === 'datagram' && availableBytes < 0) {
        // Drop the records, which the recipient can pull later. A message that is still too large needs a link.
        packet.records = []
        availableBytes = this.options.packetBytesMax - packetBytes(packet)
        if (availableBytes < 0) return
      }
      if (carries && availableBytes > 0)
        packet.records = [...records, ...this.rumours.take(this.nowMs, availableBytes, this.#transmissions)]
    }
    this.emit({ type: 'send', lane: best, address: member?.profile?.address ?? '', packet })
  }

  /** Sends records in as many packets as they need. Returns the total size of the records. */
  sendAll(to: NodeId, message: SwimMessage, records: readonly MemberRecord[]): number {
    const lane: SwimLane = this.links.has(to) ? 'link' : 'datagram'
    const { packetBytesMax } = this.options
    const bytesMax = lane === 'link' ? Math.max(packetBytesMax, linkPacketBytesMax) : packetBytesMax
    const payloadBytesMax = bytesMax - packetBytes({ message, records: [] })
    let [batch, remaining]: [MemberRecord[], number] = [[], payloadBytesMax]
    let totalBytes = 0
    for (const record of records) {
      const sizeBytes = recordBytes(record)
      totalBytes += sizeBytes
      if (sizeBytes > remaining && batch.length > 0) {
        this.send(to, message, { lane, records: batch })
        ;[batch, remaining] = [[], payloadBytesMax]
      }
      batch.push(record)
      remaining -= sizeBytes
    }
    if (batch.length > 0) this.send(to, message, { lane, records: batch })
    return totalBytes
  }

  /** Requests a test connection to the member's host. Does nothing for a member without an address. */
  triage(member: MemberRecord, timeoutMs = this.options.pingTimeoutMaxMs): void {
    const address = addressOf(member)
    if (address !== undefined) this.emit({ type: 'triage', peer: member.id, address, timeoutMs })
  }

  /** Queues a record for gossip. */
  spread(record: MemberRecord, pace: RumourUrgency = 'pressing'): void {
    if (pace === 'pressing') this.updateCount++
    this.rumours.add(record, pace)
    this.#rounds.hasten(pace)
  }

  /** Up to `count` distinct random members that satisfy `passes` and are reachable without a relay. */
  someone(count: number, passes: (member: MemberRecord) => boolean): MemberRecord[] {
    const chosen = new Map<NodeId, MemberRecord>()
    const fits = (member: MemberRecord): boolean =>
      member.id !== this.id && !chosen.has(member.id) && this.reaches(member) && passes(member)
    while (chosen.size < count) {
      const member = this.table.random(this.random, fits)
      if (member === undefined) break
      chosen.set(member.id, member)
    }
    return [...chosen.values()]
  }

  get #transmissions(): number {
    return transmissionsOf(this.table.hereCount, this.options)
  }
}

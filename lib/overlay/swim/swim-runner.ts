/**
 * Connects the I/O-free SWIM failure detector to the clock, UDP datagrams and links (the authenticated TCP connections between
 * peers). It feeds packets, link events and ticks to the core, and performs the effects that the core returns.
 */
import createDebug from 'debug'
import { assert } from '../../base/assert.js'
import type { Clock } from '../../base/clock.js'
import { isSkeinError } from '../../base/errors.js'
import type { NodeId } from '../../base/ids.js'
import type { Logger } from '../../base/logger.js'
import type { Random } from '../../base/random.js'
import { escapeControls } from '../../base/text/escape-controls.js'
import type { Evidence, LinkEvent } from '../transport/index.js'
import { addressOf } from './member.js'
import type { PeerEvidence, SwimEffect, SwimEvent, SwimLane, SwimPacket } from './messages.js'
import { resolveSwimOptions, type SwimOptions } from './options.js'
import { type GoneTimes, goneTimesOf, type MemberSnapshot, rosterOf, withGoneTimes, withoutExpiredMembers } from './snapshot.js'
import { decodePacket, encodePacket } from './swim-codec.js'
import { type MemberView, SwimCore } from './swim-core.js'
import type { TcpTriage } from './tcp-triage.js'
import { traceOfEffect, traceOfReceived } from './trace.js'

/** The part of `LinkPool` that SWIM uses. */
export interface SwimLinks {
  /** False when there is no link, or it is congested. */
  send(node: string, channel: 'swim', message: Uint8Array): boolean
  onMessage(channel: 'swim', listener: (from: { readonly node: string }, message: Uint8Array) => void): void
  /** Keeps a link to the node open on behalf of `user`, until `release`. */
  keep(node: string, address: string, user: string): void
  release(node: string, user: string): void
  observe(observer: (event: LinkEvent) => void): () => void
}

/** The part of `DatagramLane` that SWIM uses. */
export interface SwimDatagrams {
  readonly payloadMaxBytes: number
  /** Returns false if the packet could not be encrypted or the address is unreachable from here. */
  send(address: string, payload: Uint8Array): boolean
  onPacket(listener: (packet: { readonly sender: string; readonly payload: Uint8Array }) => void): void
}

export interface SwimRunnerOptions {
  readonly node: NodeId
  /** Must be higher at each start of the process. */
  readonly epoch: number
  readonly address: string
  /** At most 512 bytes for whoever reads `MemberView.meta`. */
  readonly meta?: Uint8Array
  readonly links: SwimLinks
  /** If absent, all packets use links and only neighbours are probed. */
  readonly datagrams?: SwimDatagrams | undefined
  /** Opens a test TCP connection, which tells a dead process (refused) from a paused one (accepted). */
  readonly triage: TcpTriage
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly swim?: SwimOptions
  /** The members known when this process last ran. */
  readonly snapshot?: MemberSnapshot | undefined
}

/** The members and their states. Level-triggered: a `watch` event is a signal to read the state again. */
export interface SwimMembership {
  members(): MemberView[]
  member(node: string): MemberView | undefined
  /** Returns a function that unsubscribes. */
  watch(changed: (event: SwimEvent) => void): () => void
  /** Adds another component's observation of a peer as our own. @param dialledAt as `Link.dialledAt`, for `linked` */
  evidence(node: string, saw: PeerEvidence, dialledAt?: string): void
  /** Announces that we leave, so that no member suspects us. Resolves when the rumour has had time to spread. */
  leave(): Promise<void>
}

/** What went in and out since the start. */
export interface SwimCounters {
  readonly sentDatagrams: number
  readonly sentOverLinks: number
  readonly sentBytes: number
  readonly received: number
  readonly receivedBytes: number
  /** Packets that could be sent neither by datagram nor over a link. */
  readonly unsent: number
  readonly malformed: number
  /** Packets whose claimed sender differed from the sender that the link or the datagram's encryption identified. */
  readonly impostors: number
  /** How often this member raised its epoch above an epoch reported for it. */
  readonly outbid: number
  /** 1 while this member uses only links, because its datagrams are blocked or disabled. */
  readonly isStreamOnly: number
}

const debug = createDebug('skein:swim')
const linkUser = 'swim'
/** Maps the way a link ended to evidence about the peer. All other endings count as `closed`. */
const endings: { readonly [evidence in Evidence]?: PeerEvidence } = { reset: 'reset', silent: 'expired' }
/** Dead members dialled at once. Beyond this limit the oldest attempt is abandoned. */
const deadDialsMax = 8
/** How long `leave` waits: two gossip rounds, after which six other members know and pass it on. */
const farewellMs = 250
/** A forward jump of the wall clock by this much means that the host slept or the clock was set. Both trigger a refresh. */
const sleptMs = 5000

/** Runs the SWIM core with a clock, links and datagrams. */
export class SwimRunner implements SwimMembership, AsyncDisposable {
  readonly core: SwimCore
  readonly #o: SwimRunnerOptions
  readonly #watchers = new Set<(event: SwimEvent) => void>()
  /** Peers to which membership keeps or attempts a link. */
  readonly #linked = new Set<string>()
  /** The dead members among `#linked`, oldest first. */
  readonly #dialledDead = new Set<string>()
  readonly #count = {
    datagrams: 0,
    links: 0,
    bytes: 0,
    received: 0,
    receivedBytes: 0,
    unsent: 0,
    malformed: 0,
    impostors: 0,
    outbid: 0,
  }
  #gone: GoneTimes
  #isStreamOnly: boolean
  #cancel: (() => void) | undefined
  #wakeAtMs = Number.POSITIVE_INFINITY
  #unobserve: (() => void) | undefined
  #driftMs = 0
  #phase: 'new' | 'running' | 'stopped' = 'new'

  /** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_TOO_LARGE (`meta`) */
  constructor(options: SwimRunnerOptions) {
    this.#o = options
    const { node, epoch, address, meta, datagrams, random, swim, snapshot } = options
    this.#isStreamOnly = datagrams === undefined
    const lanes = datagrams === undefined ? { lanes: 'stream' as const } : { packetBytesMax: datagrams.payloadMaxBytes }
    const resolved = resolveSwimOptions({ ...swim, ...lanes })
    const saved = withoutExpiredMembers(snapshot ?? { members: [] }, options.clock.wallMs(), resolved.tombstoneMs)
    this.#gone = goneTimesOf(saved)
    this.core = new SwimCore({
      id: node,
      epoch,
      address,
      options: resolved,
      random,
      ...(meta !== undefined && { meta }),
      ...(snapshot !== undefined && { roster: rosterOf(saved) }),
    })
  }

  /** Listens, probes and answers from now on. */
  start(): void {
    assert(this.#phase === 'new', 'a runner starts once')
    this.#phase = 'running'
    const { links, datagrams, clock } = this.#o
    this.#driftMs = clock.wallMs() - clock.now()
    links.onMessage('swim', (from, message) => this.#receive(from.node, message, 'link'))
    datagrams?.onPacket(({ sender, payload }) => this.#receive(sender, payload, 'datagram'))
    this.#unobserve = links.observe((event) => this.#linkEvent(event))
    this.#applyEffects(this.core.start(clock.now()))
  }

  get counters(): SwimCounters {
    const { datagrams, links, bytes, ...rest } = this.#count
    return {
      ...rest,
      sentDatagrams: datagrams,
      sentOverLinks: links,
      sentBytes: bytes,
      isStreamOnly: Number(this.#isStreamOnly),
    }
  }

  members(): MemberView[] {
    return this.core.members()
  }

  member(node: string): MemberView | undefined {
    return this.core.member(node as NodeId)
  }

  snapshot(): MemberSnapshot {
    const snapshot = withGoneTimes(this.core.snapshot(), this.#gone, this.#o.clock.wallMs())
    this.#gone = goneTimesOf(snapshot)
    return snapshot
  }

  watch(changed: (event: SwimEvent) => void): () => void {
    this.#watchers.add(changed)
    return () => this.#watchers.delete(changed)
  }

  evidence(node: string, saw: PeerEvidence, dialledAt?: string): void {
    this.#run((nowMs) => this.core.evidence(nowMs, node as NodeId, saw, dialledAt))
  }

  /** Publishes a new address for this member. */
  moved(address: string): void {
    this.#run((nowMs) => this.core.update(nowMs, { address }))
  }

  /** Publishes new metadata for this member, at most `metaBytesMax` bytes. */
  setMeta(meta: Uint8Array): void {
    this.#run((nowMs) => this.core.update(nowMs, { meta }))
  }

  /** Sets the nodes removed from the cluster. Packets from them and records about them are ignored. */
  remove(nodes: readonly string[]): void {
    this.#run((nowMs) => this.core.remove(nowMs, nodes as readonly NodeId[]))
  }

  async leave(): Promise<void> {
    if (this.#phase !== 'running') return
    this.#run((nowMs) => this.core.leave(nowMs))
    if (this.core.hereCount === 0) return
    await new Promise<void>((resolve) => this.#o.clock.after(farewellMs, resolve))
  }

  /** Stops at once. Other members will suspect us unless `leave` ran first. Idempotent. */
  stop(): void {
    if (this.#phase !== 'running') return
    this.#phase = 'stopped'
    this.#cancel?.()
    this.#unobserve?.()
    for (const node of this.#linked) this.#o.links.release(node, linkUser)
    this.#linked.clear()
    this.#watchers.clear()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.stop()
  }

  #run(action: (nowMs: number) => readonly SwimEffect[]): void {
    if (this.#phase === 'running') this.#applyEffects(action(this.#o.clock.now()))
  }

  #receive(from: string, bytes: Uint8Array, lane: SwimLane): void {
    this.#run((nowMs) => {
      this.#count.received++
      this.#count.receivedBytes += bytes.length
      let packet: SwimPacket
      try {
        packet = decodePacket(bytes)
      } catch (error) {
        if (!isSkeinError(error, 'ERR_SKEIN_BAD_MESSAGE')) throw error
        this.#count.malformed++
        return []
      }
      if (packet.from !== from) {
        this.#count.impostors++
        return []
      }
      if (debug.enabled) this.#trace(traceOfReceived(packet, lane))
      return this.core.receive(nowMs, packet, lane)
    })
  }

  #linkEvent(event: LinkEvent): void {
    if (event.type === 'up') this.evidence(event.node, 'linked', event.dialledAt)
    else if (event.type === 'down') this.evidence(event.node, endings[event.evidence] ?? 'closed')
    else if (event.type === 'missed' && event.evidence === 'refused') this.evidence(event.node, 'refused')
  }

  #applyEffects(effects: readonly SwimEffect[]): void {
    for (const effect of effects) this.#applyEffect(effect)
    this.#arm()
  }

  #applyEffect(effect: SwimEffect): void {
    const { logger, node } = this.#o
    if (debug.enabled) this.#trace(traceOfEffect(effect))
    switch (effect.type) {
      case 'send':
        this.#send(effect)
        return
      case 'triage': {
        const { peer, address, timeoutMs } = effect
        void this.#o.triage(address, timeoutMs).then((saw) => this.evidence(peer, saw))
        return
      }
      case 'neighbours': {
        const wanted = new Map(effect.peers.map((peer) => [peer.id as string, addressOf(peer)]))
        for (const linked of this.#linked) {
          if (!wanted.has(linked)) this.#release(linked)
        }
        for (const [peer, address] of wanted) {
          this.#dialledDead.delete(peer)
          if (address !== undefined) this.#keep(peer, address)
        }
        return
      }
      case 'connect':
        this.#dialDead(effect.peer, effect.address)
        return
      case 'event':
        for (const watcher of [...this.#watchers]) watcher(effect.event)
        return
      case 'lanes':
        this.#isStreamOnly = effect.lanes === 'stream'
        if (this.#isStreamOnly)
          logger.warn({ node }, 'UDP traffic between this node and others is blocked: probes use TCP until UDP works again')
        else logger.info({ node }, 'datagrams pass again')
        return
      case 'outbid':
        this.#count.outbid++
        logger.warn(
          { node, epoch: effect.epoch },
          'members reported a later start of this node, so it raised its epoch: does a copy of its directory run elsewhere?',
        )
    }
  }

  /** Each line begins with this member's id, because several peers may share a process. */
  #trace(line: string | undefined): void {
    if (line !== undefined) debug('%s: %s', this.#o.node, escapeControls(line))
  }

  #keep(peer: string, address: string): void {
    this.#linked.add(peer)
    this.#o.links.keep(peer, address, linkUser)
  }

  #release(peer: string): void {
    this.#linked.delete(peer)
    this.#dialledDead.delete(peer)
    this.#o.links.release(peer, linkUser)
  }

  /** Dials a dead member until the neighbours next change. At most `deadDialsMax` members are dialled at once. */
  #dialDead(peer: string, address: string): void {
    if (this.#linked.has(peer)) return
    this.#dialledDead.add(peer)
    this.#keep(peer, address)
    const [oldest] = this.#dialledDead
    if (this.#dialledDead.size > deadDialsMax && oldest !== undefined) this.#release(oldest)
  }

  #send({ lane, address, packet }: Extract<SwimEffect, { type: 'send' }>): void {
    const bytes = encodePacket(packet)
    const { links, datagrams } = this.#o
    // Fall back to the link if the datagram cannot be sent, for example before a key is known.
    const isDatagram = lane === 'datagram' && datagrams !== undefined && address !== '' && datagrams.send(address, bytes)
    if (!isDatagram && !links.send(packet.to, 'swim', bytes)) {
      this.#count.unsent++
      return
    }
    this.#count.bytes += bytes.length
    if (isDatagram) this.#count.datagrams++
    else this.#count.links++
  }

  #arm(): void {
    const { wakeAtMs } = this.core
    if (this.#phase !== 'running' || wakeAtMs === this.#wakeAtMs) return
    this.#cancel?.()
    this.#wakeAtMs = wakeAtMs
    if (!Number.isFinite(wakeAtMs)) return
    this.#cancel = this.#o.clock.after(Math.max(0, Math.ceil(wakeAtMs - this.#o.clock.now())), () => this.#wake())
  }

  #wake(): void {
    this.#wakeAtMs = Number.POSITIVE_INFINITY
    this.#cancel = undefined
    const { clock, logger, node } = this.#o
    const driftMs = clock.wallMs() - clock.now()
    const aheadMs = driftMs - this.#driftMs
    this.#driftMs = driftMs
    if (aheadMs > sleptMs) logger.info({ node, aheadMs }, 'this host slept, or its clock was set: refreshing the member list')
    this.#run((nowMs) => (aheadMs > sleptMs ? this.core.woke(nowMs) : this.core.tick(nowMs)))
  }
}

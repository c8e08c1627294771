/**
 * Runs SWIM, the failure detector by which peers learn which other peers (members) are alive. Connects it to this peer's links,
 * the list of removed nodes, and the file that keeps the member list across restarts.
 */
import type { Clock } from '../../base/clock.js'
import type { NodeId } from '../../base/ids.js'
import type { Logger } from '../../base/logger.js'
import type { Random } from '../../base/random.js'
import type { MembershipView as NodeSigns } from '../../control/dispatcher/index.js'
import { type MemberSnapshot, type MemberView, type SwimDatagrams, SwimRunner, type TcpTriage } from '../../overlay/swim/index.js'
import type { LinkPool } from '../../overlay/transport/index.js'
import { loadSavedMembers, MemberFile } from './member-file.js'
import { encodeMeta, labelIn, type MemberLabel } from './member-meta.js'
import { StateTimes } from './state-times.js'

export interface PeerMembershipOptions {
  readonly node: string
  /** Increases with every start of this peer. */
  readonly epoch: number
  readonly address: string
  readonly label?: MemberLabel
  readonly pool: LinkPool
  /** True for an address to which no datagram may be sent. */
  readonly isForeign?: (address: string) => boolean
  /** If undefined, all messages go over links. */
  readonly datagrams?: SwimDatagrams | undefined
  /** Tests with a plain TCP connection whether an address accepts connections. */
  readonly triage: TcpTriage
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** The file that saves members for the next start; undefined for an in-memory peer. */
  readonly file: string | undefined
  /** Rejects if the directory no longer belongs to this peer. */
  readonly checkDir?: () => Promise<void>
}

type MemberLiveness = NonNullable<ReturnType<NodeSigns['member']>>

/** Each peer probes its ring neighbours and learns of other members by gossip. The leader uses this to evaluate liveness. */
export class PeerMembership implements NodeSigns, AsyncDisposable {
  readonly #o: PeerMembershipOptions
  readonly #runner: SwimRunner
  readonly #times = new StateTimes<MemberLiveness['state']>((id) => this.#runner.core.record(id as NodeId) !== undefined)
  readonly #file: MemberFile | undefined
  #undo: (() => void)[] = []
  #left: Promise<void> | undefined

  private constructor(options: PeerMembershipOptions, snapshot: MemberSnapshot | undefined) {
    const { node, epoch, address, label = {}, pool, datagrams, isForeign, triage, clock, random, logger } = options
    this.#o = options
    this.#runner = new SwimRunner({
      node: node as NodeId,
      epoch,
      address,
      meta: encodeMeta(label, {}),
      links: pool,
      datagrams: datagrams && {
        payloadMaxBytes: datagrams.payloadMaxBytes,
        send: (to, payload) => !isForeign?.(to) && datagrams.send(to, payload),
        onPacket: (listener) => datagrams.onPacket(listener),
      },
      triage,
      clock,
      random,
      logger,
      snapshot,
    })
    const { file, checkDir } = options
    if (file !== undefined)
      this.#file = new MemberFile(file, { clock, logger, checkDir, snapshot: () => this.#runner.snapshot() })
  }

  /** Loads the members saved before the last restart. Sends and receives nothing until `start`. */
  static async open(options: PeerMembershipOptions): Promise<PeerMembership> {
    const { file, logger } = options
    return new PeerMembership(options, file === undefined ? undefined : await loadSavedMembers(file, logger))
  }

  /** Starts the protocol, using the links that are already up. */
  start(): void {
    this.#undo.push(
      this.#runner.watch(({ type, member: { id } }) => {
        // Called for its side effect: it records when the member entered its state.
        this.member(id)
        this.#file?.onEvent(type)
      }),
    )
    this.#runner.start()
    for (const { identity, dialledAt } of this.#o.pool.links) this.#runner.evidence(identity.node, 'linked', dialledAt)
  }

  /**
   * The failure detector's evidence about a node, from which the leader decides whether it is down. Undefined for an unknown
   * node. An accusation is one peer's report that it could not reach the node.
   */
  member(node: string): MemberLiveness | undefined {
    const { core } = this.#runner
    const [record, view] = [core.record(node as NodeId), this.#runner.member(node)]
    if (record === undefined || view === undefined) {
      this.#times.forget(node)
      return undefined
    }
    const state = view.state === 'dead' ? 'failed' : view.state
    const nowMs = this.#o.clock.now()
    const heardMs = core.heardMs(node as NodeId) ?? Number.NEGATIVE_INFINITY
    return {
      state,
      accusers: record.accusations.length,
      isRefused: record.accusations.some(({ saw }) => saw === 'refused'),
      sinceMs: this.#times.sinceMs(node, state, nowMs),
      // A member that counts as alive answered some peer within `noticeMs`, though perhaps not this peer.
      heardMs: state === 'alive' ? Math.max(heardMs, nowMs - core.noticeMs) : heardMs,
    }
  }

  /** The epoch of a live or suspected member, including this peer; undefined if the node is gone or unknown. */
  presentStart(node: string): number | undefined {
    const record = this.#runner.core.record(node as NodeId)
    return record?.state === 'dead' || record?.state === 'left' ? undefined : record?.epoch
  }

  view(node: string): MemberView | undefined {
    return this.#runner.member(node)
  }

  /** Publishes these fields in this member's record. */
  setMeta(fields: object): void {
    this.#runner.setMeta(encodeMeta(this.#o.label ?? {}, fields))
  }

  /** The members that advertise this address. */
  at(address: string): readonly (MemberLabel & { readonly node: string })[] {
    return this.members().flatMap((each) => (each.address === address ? { node: each.id, ...labelIn(each.meta) } : []))
  }

  /** All known members, including this peer. */
  members(): MemberView[] {
    return this.#runner.members()
  }

  /** Whether datagrams pass between this peer and others. */
  get hasDatagrams(): boolean {
    return this.#runner.counters.isStreamOnly === 0
  }

  observe(changed: (node: string) => void): () => void {
    return this.#runner.watch(({ member: { id } }) => changed(id))
  }

  /** Announces this peer's new address. */
  moved(address: string): void {
    this.#runner.moved(address)
  }

  /** Drops removed nodes and ignores further messages from or about them. */
  remove(nodes: readonly string[]): void {
    const isNew = nodes.some((node) => this.#runner.core.record(node as NodeId) !== undefined)
    this.#runner.remove(nodes)
    if (isNew) this.#file?.changed()
  }

  /** Announces that this peer leaves, and resolves when the notice has spread. Keeps receiving messages. Idempotent. */
  leave(): Promise<void> {
    this.#left ??= this.#leave()
    return this.#left
  }

  async #leave(): Promise<void> {
    for (const undo of this.#undo.splice(0)) undo()
    const saved = this.#file?.stop() // saves the list as it was before leaving
    await this.#runner.leave()
    await saved
  }

  /** Leaves if necessary, then stops the protocol. Idempotent. */
  async stop(): Promise<void> {
    await this.leave().finally(() => this.#runner.stop())
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  metrics(): Readonly<Record<string, number>> {
    const { core, counters } = this.#runner
    return {
      /** Members that this peer considers present, including itself. */
      skein_members: core.hereCount,
      /** 0 when healthy. It is higher when this peer is slow, and so waits longer before it suspects others. */
      skein_swim_health_score: core.healthScore,
      /** Membership packets sent as datagrams. */
      skein_swim_sent_datagrams_total: counters.sentDatagrams,
      /** Probes that went over TCP, because datagrams do not arrive. */
      skein_swim_sent_over_links_total: counters.sentOverLinks,
      /** Bytes of the membership packets sent. */
      skein_swim_sent_bytes_total: counters.sentBytes,
      /** Membership packets received. */
      skein_swim_received_total: counters.received,
      /** Bytes of the membership packets received. */
      skein_swim_received_bytes_total: counters.receivedBytes,
      /** Membership packets that could not be sent. */
      skein_swim_unsent_total: counters.unsent,
      /** Refuted claims that this peer has restarted. A copied directory or a malicious member causes them. */
      skein_swim_outbid_total: counters.outbid,
      /** Received packets that were malformed or named the wrong sender. */
      skein_swim_dropped_total: counters.malformed + counters.impostors,
      /** Requests for a full sync that were deferred under load. */
      skein_swim_syncs_left_total: core.leftOpen,
      /** 1 if this peer uses no datagrams, otherwise 0. */
      skein_swim_stream_only: counters.isStreamOnly,
    }
  }
}

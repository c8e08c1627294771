/**
 * The adapter for one socket.io namespace. socket.io's `ClusterAdapterWithHeartbeat` implements the protocol between servers, and
 * this class carries its messages over pub/sub topics, which the cluster's leader relays. A "greeting" is the initial heartbeat
 * by which a server discovers the others.
 */

import { nanoid } from 'nanoid'
import {
  Adapter,
  type BroadcastOptions,
  type ClusterAdapterOptions,
  ClusterAdapterWithHeartbeat,
  type ClusterMessage,
  type ClusterResponse,
  MessageType,
  type Room,
} from 'socket.io-adapter'
import { SkeinError } from '../../../base/errors.js'
import { pause, settlesWithin } from '../../../base/pause.js'
import { systemClock } from '../../../base/system.js'
import { realTimers } from '../../../base/timers.js'
import type { ChannelListener, TopicChannel } from './channel.js'
import { decodeMessage, encodeMessage } from './codec.js'

type Acknowledge = (error: unknown, responses: readonly unknown[]) => void

/** 1 MiB of data, and room for the names of the event, the namespace and the rooms. */
const messageBytesMax = (1024 + 16) * 1024
/** One server's response to `fetchSockets`: about 10,000 sockets. It stays well within the leader's backlog. */
const socketListBytesMax = 8 * 1024 * 1024
/**
 * How long the other servers get to respond to a greeting. A request such as `fetchSockets` would miss them if it were sent
 * earlier.
 */
const greetingMs = 250
/** The same after an outage, when the other servers must first find the leader again. */
const greetingAfterOutageMs = 1_000
/** Without a leader, `io.close()` waits this long to send its close message. */
const closingMs = 1_000
const heartbeats = [MessageType.INITIAL_HEARTBEAT, MessageType.HEARTBEAT, MessageType.ADAPTER_CLOSE]
const ignore = (): void => undefined
const nodeOf = (uid: string): string | undefined => String(uid).split('/')[2]

export class SkeinAdapter extends ClusterAdapterWithHeartbeat implements ChannelListener {
  /** `CHANNEL/RANDOM/NODE`. The channel's id tells other servers where to respond. A server on a client has no node. */
  protected override readonly uid: string
  /** Its `probe` resolves once the leader has all earlier messages, and rejects if there is no leader. */
  readonly #channel: TopicChannel
  /** Set while the other servers are still being counted. */
  #greeting: Promise<void> | undefined
  /** Set while server-side events wait for a greeting. Resolves when the last of them has been sent. */
  #delayedEvents: Promise<void> | undefined
  /** After this time without the leader, the base class may have forgotten servers that still run. */
  readonly #cutOffMs: number
  /** When the leader last accepted a message from this adapter. */
  #reachedMs = systemClock.now()
  /** The other servers that run on peers, by `uid`, with the time of their last message to all. */
  readonly #heardMs = new Map<string, number>()
  /** socket.io calls `serverCount` right after `broadcastWithAck`, also for a local broadcast. */
  #isNextCountLocal = false
  #isStarted = false
  #isClosed = false

  constructor(namespace: unknown, channel: TopicChannel, options: Required<ClusterAdapterOptions>) {
    super(namespace, options)
    this.uid = `${channel.id}/${nanoid(8)}/${channel.member?.id ?? ''}`
    this.#channel = channel
    this.#cutOffMs = options.heartbeatTimeout - options.heartbeatInterval
  }

  /** Idempotent: `createAdapter` calls it, because socket.io up to 4.8.1 does not. */
  override init(): void {
    if (this.#isStarted) return
    this.#isStarted = true
    this.#channel.join(this.nsp.name, this)
    this.#greet()
  }

  /** socket.io awaits this, so the goodbye leaves before the app stops its peer. */
  // oxlint-disable-next-line typescript/no-misused-promises -- `Adapter.close` may return a promise; only the class between says void
  override async close(): Promise<void> {
    if (this.#delayedEvents !== undefined) await settlesWithin(this.#delayedEvents, systemClock, closingMs)
    if (this.#isClosed) return
    super.close()
    this.#isClosed = true
    this.#channel.leave(this.nsp.name, this)
    await settlesWithin(this.#channel.probe(), systemClock, closingMs)
  }

  receive(message: object): void {
    const { uid, type } = message as ClusterMessage
    if (type === MessageType.ADAPTER_CLOSE) this.#heardMs.delete(uid)
    else if (nodeOf(uid)) this.#heardMs.set(uid, systemClock.now())
    this.onMessage(message as ClusterMessage)
  }

  receiveResponse(message: object): void {
    this.onResponse(message as ClusterResponse)
  }

  /** Messages may have been lost, so discover the other servers again. */
  noticeGap(): void {
    this.#greet()
  }

  /** Cancels the heartbeats, which would keep the process alive. Later messages still report their errors. */
  noticeStop(): void {
    super.close()
  }

  /**
   * Says goodbye for the servers of that peer, so that no server waits for their responses. They first get a greeting, because it may
   * be this peer that is cut off.
   */
  noticeGone(node: string): void {
    const sinceMs = systemClock.now()
    const silent = () => [...this.#heardMs].filter(([uid, heardMs]) => nodeOf(uid) === node && heardMs < sinceMs)
    if (silent().length === 0) return
    super.init()
    void this.#channel.probe().then(async () => {
      await pause(systemClock, greetingMs)
      for (const [uid] of silent()) {
        const goodbye = { uid, nsp: this.nsp.name, type: MessageType.ADAPTER_CLOSE }
        this.#send('all', goodbye)
        this.receive(goodbye)
      }
    }, ignore)
  }

  // The base class acts locally only after it has published. These four act at once, and so keep their order with `socket.emit`.

  override async broadcast(packet: unknown, opts: BroadcastOptions): Promise<void> {
    if (this.#share(MessageType.BROADCAST, opts, { packet })) Adapter.prototype.broadcast.call(this, packet, opts)
  }

  override async addSockets(opts: BroadcastOptions, rooms: Room[]): Promise<void> {
    if (this.#share(MessageType.SOCKETS_JOIN, opts, { rooms })) Adapter.prototype.addSockets.call(this, opts, rooms)
  }

  override async delSockets(opts: BroadcastOptions, rooms: Room[]): Promise<void> {
    if (this.#share(MessageType.SOCKETS_LEAVE, opts, { rooms })) Adapter.prototype.delSockets.call(this, opts, rooms)
  }

  override async disconnectSockets(opts: BroadcastOptions, close: boolean): Promise<void> {
    if (this.#share(MessageType.DISCONNECT_SOCKETS, opts, { close })) Adapter.prototype.disconnectSockets.call(this, opts, close)
  }

  override broadcastWithAck(packet: unknown, opts: BroadcastOptions, onCount: (count: number) => void, ack: () => void): void {
    if (opts.flags?.local) {
      super.broadcastWithAck(packet, opts, onCount, ack)
      this.#isNextCountLocal = true
      return
    }
    this.#greetIfCutOff()
    const trial = { ...this.#message(MessageType.BROADCAST, opts, { packet }), requestId: this.uid }
    if (this.#encode(trial) === undefined) return
    // The base class counts the local clients synchronously. That count waits for the leader, so that socket.io reports a
    // timeout without a quorum, instead of success with only the local responses.
    let report = (count: number): void => void this.#channel.probe().then(() => onCount(count), ignore)
    super.broadcastWithAck(packet, opts, (count) => report(count), ack)
    report = onCount
  }

  override async serverCount(): Promise<number> {
    if (this.#isNextCountLocal) {
      this.#isNextCountLocal = false
      return 1
    }
    await this.#greeting
    return await super.serverCount()
  }

  override async fetchSockets(opts: BroadcastOptions): Promise<unknown[]> {
    if (opts.flags?.local) return await Adapter.prototype.fetchSockets.call(this, opts)
    this.#greetIfCutOff()
    const response = super.fetchSockets(opts)
    const [sockets] = await Promise.all([response, this.#confirm(response)])
    return sockets
  }

  override async serverSideEmit(packet: unknown[]): Promise<void> {
    const ack = packet.at(-1) as Acknowledge
    const hasAck = typeof ack === 'function'
    // Without an acknowledgement, no servers need to be counted. Such an event waits only to keep its order.
    if (!hasAck && this.#delayedEvents === undefined) return await super.serverSideEmit(packet)
    let event: unknown[]
    try {
      // A copy, because the app may change the arguments while the event waits.
      const bytes = encodeMessage(
        hasAck ? packet.slice(0, -1) : packet,
        messageBytesMax,
        `a server-side event of ${this.nsp.name}`,
      )
      event = decodeMessage(bytes) as unknown[]
    } catch (error) {
      return hasAck ? ack(error, []) : this.#channel.report(error)
    }
    if (!hasAck) return await this.#emitAfterGreeting(event)
    this.#greetIfCutOff()
    const responded = Promise.withResolvers<void>()
    const failure = this.#confirm(responded.promise).catch((error: unknown) => error)
    const finish: Acknowledge = (error, responses) => {
      responded.resolve()
      void failure.then((cause) => realTimers.nextTick(ack, cause ?? error, responses))
    }
    await this.#emitAfterGreeting([...event, finish])
  }

  protected async doPublish(message: ClusterMessage): Promise<string> {
    this.#send('all', message)
    return '' // an offset, which only the recovery of connections would use
  }

  protected async doPublishResponse(requester: string, response: ClusterResponse): Promise<void> {
    this.#send(requester.split('/', 1)[0] as string, response)
  }

  async #emitAfterGreeting(packet: unknown[]): Promise<void> {
    if (this.#greeting === undefined && this.#delayedEvents === undefined) return await super.serverSideEmit(packet)
    const sent: Promise<void> = Promise.all([this.#greeting, this.#delayedEvents]).then(() => {
      if (this.#delayedEvents === sent) this.#delayedEvents = undefined
      return super.serverSideEmit(packet)
    })
    this.#delayedEvents = sent
    await sent
  }

  /**
   * Rejects if the leader was unreachable during a request. The base class would assume that the other servers had left, and
   * return a partial result.
   */
  async #confirm(responded: Promise<unknown>): Promise<void> {
    const reached = this.#channel.probe()
    const isPartial = await Promise.race([reached.then(() => false), responded.then(() => this.#isCutOff)])
    await reached
    if (!isPartial) return
    const message = `the other servers of ${this.nsp.name} were out of reach for too long to answer; try again`
    throw new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'broadcast', timeoutMs: this.#cutOffMs })
  }

  get #isCutOff(): boolean {
    return !this.#isClosed && systemClock.now() - this.#reachedMs > this.#cutOffMs
  }

  #greetIfCutOff(): void {
    if (this.#isCutOff) this.#greet(greetingAfterOutageMs)
  }

  #recordReached(): void {
    this.#greetIfCutOff()
    this.#reachedMs = systemClock.now()
  }

  #greet(waitMs = greetingMs): void {
    super.init()
    const earlier = this.#greeting
    const greeting = this.#channel
      .probe()
      .then(() => pause(systemClock, waitMs), ignore)
      .then(() => earlier)
      .then(() => {
        if (this.#greeting === greeting) this.#greeting = undefined
      })
    this.#greeting = greeting
  }

  /** Sends the message to the other servers, unless it is local. False if it cannot be encoded or is too large. */
  #share(type: MessageType, opts: BroadcastOptions, data: object): boolean {
    return opts.flags?.local === true || this.#send('all', this.#message(type, opts, data))
  }

  #message(type: MessageType, { rooms, except = new Set(), flags }: BroadcastOptions, data: object) {
    return { uid: this.uid, nsp: this.nsp.name, type, data: { ...data, opts: { rooms: [...rooms], except: [...except], flags } } }
  }

  #send(to: string, message: { readonly type: MessageType }): boolean {
    // After the close message, any other would make the other servers count this one again.
    if (this.#isClosed) return true
    const bytes = this.#encode(message)
    if (bytes === undefined) return false
    this.#channel
      .send(to, bytes)
      .then(() => this.#recordReached(), heartbeats.includes(message.type) ? ignore : (error) => this.#channel.report(error))
    return true
  }

  /** Reports instead of throwing: an app that relays a client's message must not crash because of its size. */
  #encode(message: { readonly type: MessageType }): Buffer | undefined {
    try {
      return message.type === MessageType.FETCH_SOCKETS_RESPONSE
        ? encodeMessage(message, socketListBytesMax, `the response to fetchSockets in ${this.nsp.name}`)
        : encodeMessage(message, messageBytesMax, `a message of the namespace ${this.nsp.name}`)
    } catch (error) {
      this.#channel.report(error)
      return undefined
    }
  }
}

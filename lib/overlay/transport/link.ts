/**
 * A link is an authenticated connection between two peers, or between a client and a peer. After its handshake it multiplexes
 * Raft, SWIM, gossip and RPC traffic as separate channels, and closes if the other end stops responding. The dialler is the end
 * that connected. A newcomer is a joining peer or client without a certificate.
 */
import { SkeinBug } from '../../base/assert.js'
import type { SharedIntervals } from '../../base/async/shared-intervals.js'
import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { channels, type MessageChannel, type RaftLane } from '../../base/wire/channels.js'
import { badFrame, FrameAssembler, type LinkFrame, readFrame } from '../../base/wire/frame.js'
import { authorize, authorizeOutgoing } from '../../protocol/contract/authorize.js'
import {
  type Credentials,
  type Identity,
  type LinkSide,
  mustRenew,
  outdatedClient,
  type Trust,
} from '../../protocol/security/index.js'
import { type EstablishedHandshake, Handshake, type HandshakeStep, type LinkPurpose, type LocalEnd } from './handshake.js'
import { evaluateSilence, stallTolerantTimeout } from './lateness.js'
import type { ResolvedLinkOptions } from './options.js'
import { LinkOutbox } from './outbox.js'
import { type CallOptions, Rpc, type RpcHandlers, type RpcLink } from './rpc.js'
import type { Connection, ConnectionEnd } from './transport.js'

/** What links need from their owner. */
export interface LinkHost {
  /** Own node id; '' for a client. */
  readonly node: string
  /** The local certificate and trusted roots, read when a link starts. */
  readonly credentials: Credentials
  /** The final admission check, after authentication. A returned error refuses the link and is sent to the other end. */
  admit(identity: Identity, instance: string, version: number, remote: string): SkeinError | undefined
  readonly handlers: RpcHandlers
  /** Decides which role may call which method. Default: `protocol/contract/authorize`. */
  readonly authorize?: typeof authorize
  /** Learns of each call that `authorize` refuses. */
  onRejected?(link: Link, method: string, rejection: SkeinError): void
  /** Which calls may be sent to which roles. Default: `protocol/contract/authorize`. */
  readonly authorizeOutgoing?: typeof authorizeOutgoing
  onRaftFrame(from: string, frame: Uint8Array): void
  /** Receives a gossip or SWIM message from a cluster member. */
  onMessage?(channel: MessageChannel, from: Identity, message: Uint8Array): void
}

/** A link's callbacks, each called at most once. A link reports either `up` and later `down`, or `failed`. */
export interface LinkEvents {
  up(link: Link): void
  failed(error: SkeinError): void
  /** The link can no longer be used. Its connection may take a moment longer to end: see `ended`. */
  down(link: Link, end: ConnectionEnd): void
  /** The other end violated the protocol. The link closes. */
  malformed(error: SkeinError): void
  /** A bug surfaced. The link closes, and the peer should stop. */
  fault(error: unknown): void
}

export interface LinkDeps {
  readonly connection: Connection
  readonly side: LinkSide
  /** The purpose that the dialler requests. An accepted link learns it in the handshake. */
  readonly purpose: LinkPurpose
  /** The expected node id, or undefined to accept any node. */
  readonly meant: string | undefined
  readonly host: LinkHost
  readonly options: ResolvedLinkOptions
  /** A shared timer that fires every `keepAliveMs`. */
  readonly rounds: SharedIntervals
  /** A random id of this process, the same for all its links. */
  readonly instance: string
  readonly events: LinkEvents
}

const ping = Uint8Array.of(1)
const pong = Uint8Array.of(2)
/** Control messages with a 32-bit number: a pacing mark and its acknowledgement, a liveness probe and its response. */
const [markType, readType, probeType, responseType] = [3, 4, 5, 6]
const numberedBytes = 5
/** The message limit for unauthenticated peers, which need only short requests and must not exhaust memory. */
const newcomerMaxBytes = 512 * 1024
/** How long a graceful close may take before the connection is destroyed. */
const closeTimeoutMs = 500
/** How long a superseded link may finish its calls, for example after both ends dialled each other at once. */
const retireMs = 1000

/** One authenticated connection: handshake, keep-alive, channels, calls. */
export class Link implements RpcLink {
  readonly #deps: LinkDeps
  readonly #handshake: Handshake
  readonly #outbox: LinkOutbox
  readonly #assembler = new FrameAssembler()
  readonly #rpc: Rpc
  readonly #ended = Promise.withResolvers<ConnectionEnd>()
  #state: 'shaking' | 'up' | 'down' = 'shaking'
  #established: EstablishedHandshake | undefined
  #lastReceivedMs: number
  #upSinceMs = Number.POSITIVE_INFINITY
  /** The latest pacing mark received and not yet acknowledged. The sender's congestion window depends on the acknowledgement. */
  #readUpTo: number | undefined
  /** When a call was last made, answered or under way. */
  #usedMs: number
  /** The trust state against which the other end was last verified. */
  #verifiedBy: Trust
  #lastProbe = 0
  #ackedProbe = 0
  /** Resolved by the response to the latest probe. */
  #probeResponse: PromiseWithResolvers<void> | undefined
  #cancelTimer: () => void = () => undefined

  constructor(deps: LinkDeps) {
    const { connection, side, host, options } = deps
    this.#deps = deps
    this.#lastReceivedMs = options.clock.now()
    this.#usedMs = this.#lastReceivedMs
    this.#verifiedBy = host.credentials.state.trust
    this.#outbox = new LinkOutbox({
      connection,
      nowMs: () => options.clock.now(),
      sendMark: (number) => this.#outbox.sendAtOnce(channels.control, numbered(markType, number)),
      overrun: () => this.#goDown({ evidence: 'silent', reason: 'it does not read' }),
    })
    this.#handshake = new Handshake(side, localEndOf(deps))
    this.#rpc = new Rpc({
      side,
      link: this,
      handlers: host.handlers,
      authorize: (method) => {
        const scope = (host.authorize ?? authorize)(this.identity.role, method)
        if (!(scope instanceof SkeinError)) return this.#outdatedRejection()
        host.onRejected?.(this, method, scope)
        return scope
      },
      authorizeOutgoing: (method) =>
        (host.authorizeOutgoing ?? authorizeOutgoing)(this.identity.role, method, host.credentials.role),
      clock: options.clock,
      send: (message, bound, channel) => {
        this.#usedMs = options.clock.now()
        // A message too large for the session channel is queued with the ordinary calls.
        if (channel === 'session' && message.length <= channels.session.maxBytes)
          this.#outbox.sendAhead(channels.session, message, bound)
        else this.#outbox.sendOrdered(channels.rpc, message, bound)
      },
      hasCapacity: () => this.#outbox.hasCapacity,
      awaitCapacity: () => this.#outbox.awaitCapacity(),
      fault: (error) => this.#fault(error),
    })
  }

  /** Takes the connection over and begins the handshake; `events` report the outcome. */
  start(): void {
    const { connection, options } = this.#deps
    this.#cancelTimer = stallTolerantTimeout(options.clock, options.handshakeTimeoutMs, () => {
      this.#failHandshake(handshakeTimeoutError(this.remote, options.handshakeTimeoutMs))
    })
    connection.open({
      message: (bytes) => this.#guard(() => this.#receive(bytes)),
      drained: () => {
        this.#outbox.pump()
        this.#acknowledgeRead()
      },
      closed: (end) => this.#connectionClosed(end),
    })
    this.#applyHandshakeStep(this.#handshake.start())
  }

  /** The other end's address, for display. */
  get remote(): string {
    return this.#deps.connection.remote
  }

  /** The address that we connected to, or undefined for an incoming connection. */
  get dialledAt(): string | undefined {
    return this.side === 'dialler' ? this.remote : undefined
  }

  get side(): LinkSide {
    return this.#deps.side
  }

  /** Keying material known only to the two ends: see `Connection.binding`. */
  get binding(): Uint8Array {
    return this.#deps.connection.binding
  }

  get isUp(): boolean {
    return this.#state === 'up'
  }

  get identity(): Identity {
    return this.#handshakeResult().identity
  }

  get purpose(): LinkPurpose {
    return this.#handshakeResult().purpose
  }

  /** The wire version both ends agreed on. */
  get version(): number {
    return this.#handshakeResult().version
  }

  /** The id of the remote process, which changes on restart. */
  get instance(): string {
    return this.#handshakeResult().instance
  }

  /** Resolves when the connection has ended. */
  get ended(): Promise<ConnectionEnd> {
    return this.#ended.promise
  }

  /** Raft frames dropped because the link was congested. */
  get dropped(): number {
    return this.#outbox.dropped
  }

  call(method: string, params: unknown, options?: CallOptions): Promise<unknown> {
    return this.#rpc.call(method, params, options)
  }

  stream(method: string, params: unknown, options?: CallOptions): AsyncIterable<unknown> {
    return this.#rpc.stream(method, params, options)
  }

  async streamUp(method: string, params: unknown, chunks: AsyncIterable<Uint8Array>, options?: CallOptions): Promise<unknown> {
    return this.#rpc.streamUp(method, params, chunks, options)
  }

  /**
   * Returns false if the frame was dropped: the link is down or congested, the peer is not a manager, or the frame is too large.
   */
  sendRaft(frame: Uint8Array, lane: RaftLane = 'raft'): boolean {
    if (this.#state !== 'up' || this.identity.role !== 'manager') return false
    return lane === 'appends' ? this.#outbox.sendAppend(frame) : this.#outbox.sendLossy(channels.raft, frame)
  }

  /** False when the message was dropped: the link is down or congested, or the message over its bound. */
  send(channel: MessageChannel, message: Uint8Array): boolean {
    return this.#state === 'up' && this.#outbox.sendLossy(channels[channel], message)
  }

  /** Closes gracefully. Pending calls reject with ERR_SKEIN_LINK_LOST. Idempotent. */
  close(reason: string): void {
    if (this.#state === 'shaking')
      this.#failHandshake(
        new SkeinError('ERR_SKEIN_STOPPED', `the connection to ${this.remote} was closed: ${reason}`, { what: 'link' }),
      )
    else this.#goDown({ evidence: 'closed', reason })
  }

  /** Closes a superseded link after `retireMs`, so that pending calls can finish. */
  retire(): void {
    const cancel = this.#deps.options.clock.after(retireMs, () => this.close('superseded'))
    void this.ended.then(cancel)
  }

  #receive(bytes: Uint8Array): void {
    if (this.#state === 'down') return
    this.#lastReceivedMs = this.#deps.options.clock.now()
    const frame = readFrame(bytes)
    if (frame.version !== this.#outbox.version)
      throw badFrame('version', `version ${frame.version}, agreed ${this.#outbox.version}`)
    if (this.#state === 'up') {
      this.#dispatch(frame)
      return
    }
    if (frame.channel !== channels.control || frame.more) throw badFrame('channel', 'only the handshake comes first')
    this.#applyHandshakeStep(this.#handshake.receive(frame.payload))
  }

  #dispatch(frame: LinkFrame): void {
    const { name } = frame.channel
    // The peer does not know yet that it must renew its certificate. Ignore these frames, and let its calls report that.
    if (mustRenew(this.identity) && (name === 'raft' || name === 'appends' || name === 'gossip' || name === 'swim')) return
    // Check before buffering, because a message may be large.
    this.#rejectChannel(name)
    const message = this.#assembler.add(frame, this.identity.role === 'newcomer' ? newcomerMaxBytes : undefined)
    if (message === undefined) return
    switch (name) {
      case 'raft':
      case 'appends':
        this.#deps.host.onRaftFrame(this.identity.node, message)
        break
      case 'rpc':
      case 'session':
        this.#usedMs = this.#lastReceivedMs
        this.#rpc.receive(message, name)
        break
      case 'gossip':
      case 'swim':
        this.#deps.host.onMessage?.(name, this.identity, message)
        break
      case 'control':
        this.#control(message)
        break
      default:
        throw badFrame('channel', `nobody listens on ${frame.channel.name}`)
    }
  }

  /**
   * Rejects new calls of an operator (a client with administrative rights) whose certificate is no longer valid. It is verified
   * again only if the trusted roots have changed. The link stays up briefly for replies in flight.
   */
  #outdatedRejection(): SkeinError | undefined {
    const { trust } = this.#deps.host.credentials.state
    if (this.identity.role !== 'operator' || trust === this.#verifiedBy) return undefined
    if (!this.isStillTrusted) return outdatedClient()
    this.#verifiedBy = trust
    return undefined
  }

  /** Throws if the peer's role may not send on this channel. */
  #rejectChannel(name: LinkFrame['channel']['name']): void {
    const { role } = this.identity
    if ((name === 'raft' || name === 'appends') && role !== 'manager') throw badFrame('channel', `a ${role} sends no raft frames`)
    if ((name === 'gossip' || name === 'swim') && !this.#isMember())
      throw badFrame('channel', `a ${role} is no member and does not ${name}`)
  }

  #control(message: Uint8Array): void {
    if (message.length === 1 && message[0] === ping[0]) this.#outbox.sendResponse(channels.control, pong)
    if (message.length !== numberedBytes) return
    const number = Buffer.from(message).readUInt32BE(1)
    if (message[0] === markType) {
      this.#readUpTo = number
      this.#acknowledgeRead()
    }
    if (message[0] === readType) this.#outbox.read(number)
    if (message[0] === probeType) this.#outbox.sendResponse(channels.control, numbered(responseType, number))
    if (message[0] !== responseType) return
    this.#ackedProbe = number
    if (number !== this.#lastProbe) return
    this.#probeResponse?.resolve()
    this.#probeResponse = undefined
  }

  /** Acknowledges the newest mark, which covers all earlier marks. Retried on drain, because the peer's sending depends on it. */
  #acknowledgeRead(): void {
    if (this.#readUpTo === undefined || !this.#outbox.sendResponse(channels.control, numbered(readType, this.#readUpTo))) return
    this.#readUpTo = undefined
  }

  /** The last probe that the other end answered; 0 before the first. */
  get ackedProbe(): number {
    return this.#ackedProbe
  }

  get isStillTrusted(): boolean {
    const { connection, host, side } = this.#deps
    try {
      const { certificate } = connection
      const now = host.credentials.identify({ certificate, chain: [] }, side === 'dialler' ? 'acceptor' : 'dialler')
      return now.role === this.identity.role
    } catch {
      return false
    }
  }

  /** Whether neither end has made a call for `ms`. SWIM and gossip messages do not count, as they use whichever links exist. */
  isUnusedFor(ms: number): boolean {
    const { clock, lastingCalls } = this.#deps.options
    return clock.now() - this.#usedMs >= ms && !this.#rpc.isBusy(lastingCalls)
  }

  /** How long the link has been up. */
  get ageMs(): number {
    return Math.max(0, this.#deps.options.clock.now() - this.#upSinceMs)
  }

  /** Asks the other end's process for a sign of life: see `ackedProbe`. Returns the probe's number. */
  probe(): number {
    this.#lastProbe++
    if (this.#state === 'up') this.#outbox.sendLossy(channels.control, numbered(probeType, this.#lastProbe))
    return this.#lastProbe
  }

  /** Sends a probe and resolves when the other end responds. */
  awaitProbe(): Promise<void> {
    this.probe()
    this.#probeResponse ??= Promise.withResolvers<void>()
    return this.#probeResponse.promise
  }

  #isMember(): boolean {
    return this.identity.role === 'manager' || this.identity.role === 'worker'
  }

  #applyHandshakeStep({ send, outcome }: HandshakeStep): void {
    this.#outbox.version = this.#handshake.version
    for (const message of send) this.#outbox.sendAtOnce(channels.control, message)
    if (outcome?.type === 'failed') this.#failHandshake(outcome.error)
    if (outcome?.type === 'established') this.#goUp(outcome)
  }

  #goUp(established: EstablishedHandshake): void {
    const { rounds, events } = this.#deps
    this.#cancelTimer()
    this.#state = 'up'
    this.#upSinceMs = this.#deps.options.clock.now()
    this.#established = established
    this.#cancelTimer = rounds.add((dueMs) => this.#keepAlive(dueMs))
    events.up(this)
  }

  #keepAlive(dueMs: number): void {
    const { clock, silentAfterMs } = this.#deps.options
    const nowMs = clock.now()
    const decision = evaluateSilence({ nowMs, dueMs, heardMs: this.#lastReceivedMs, silentAfterMs })
    if (decision === 'silent') {
      this.#goDown({ evidence: 'silent', reason: `nothing received for ${silentAfterMs} ms` })
      return
    }
    // This process stalled and the peer's data may be unread, so restart the timeout.
    if (decision === 'late') this.#lastReceivedMs = nowMs
    // Ping sparingly: most links are idle and a ping wakes two processes. Two unanswered pings suffice to drop a link.
    if (nowMs - this.#lastReceivedMs >= silentAfterMs / 2 || decision === 'late') this.#outbox.sendLossy(channels.control, ping)
  }

  #failHandshake(error: SkeinError): void {
    if (this.#state !== 'shaking') return
    this.#state = 'down'
    this.#finish({ evidence: 'closed', reason: error.code })
    this.#deps.events.failed(error)
  }

  #goDown(end: ConnectionEnd): void {
    if (this.#state !== 'up') return
    const { identity } = this.#handshakeResult()
    this.#state = 'down'
    this.#finish(end)
    const message = `the connection to ${identity.node || identity.role} at ${this.remote} is down (${end.evidence}${end.reason && `: ${end.reason}`})`
    this.#rpc.close(new SkeinError('ERR_SKEIN_LINK_LOST', message, { node: identity.node }))
    this.#deps.events.down(this, end)
  }

  #finish({ evidence, reason }: ConnectionEnd): void {
    const { connection, options } = this.#deps
    this.#cancelTimer()
    this.#outbox.close()
    // A graceful close would only wait for the unresponsive peer.
    if (evidence === 'silent') connection.destroy()
    else connection.close(reason)
    const cancel = options.clock.after(closeTimeoutMs, () => connection.destroy())
    void this.ended.then(cancel)
  }

  #connectionClosed(end: ConnectionEnd): void {
    this.#ended.resolve(end)
    this.#failHandshake(handshakeClosedError(this.remote, end))
    this.#goDown(end)
  }

  /** Separates two kinds of error: a bad message closes only this link, while a bug is also reported to the owner. */
  #guard(action: () => void): void {
    try {
      action()
    } catch (error) {
      if (isSkeinError(error, 'ERR_SKEIN_BAD_MESSAGE')) this.#reject(error)
      else this.#fault(error)
    }
  }

  #reject(error: SkeinError): void {
    this.#deps.events.malformed(error)
    this.#failHandshake(error)
    this.#goDown({ evidence: 'closed', reason: messageOf(error) })
  }

  #fault(error: unknown): void {
    this.close('fault')
    this.#deps.events.fault(error)
  }

  #handshakeResult(): EstablishedHandshake {
    if (this.#established === undefined) throw new SkeinBug('a link is handed out only after its handshake')
    return this.#established
  }
}

function numbered(type: number, number: number): Uint8Array {
  const message = Buffer.alloc(numberedBytes, type)
  message.writeUInt32BE(number, 1)
  return message
}

function localEndOf({ host, options, instance, connection, side, purpose, meant }: LinkDeps): LocalEnd {
  const { credentials } = host
  const { certificate, serverName } = connection
  // A client with an access key trusts its own pinned certificate instead of the cluster's root. Its TLS server name selects the
  // chain that it needs.
  const anchored = side === 'acceptor' && serverName !== undefined ? credentials.keyDesk?.chainFor(serverName) : undefined
  return {
    node: host.node,
    role: credentials.role,
    versions: options.versions,
    instance,
    purpose,
    chain: anchored ?? credentials.chain,
    remote: connection.remote,
    meant,
    identify: (chain) => credentials.identify({ certificate, chain }, side === 'dialler' ? 'acceptor' : 'dialler'),
    admit: (identity, process, version) => host.admit(identity, process, version, connection.remote),
  }
}

function handshakeTimeoutError(address: string, timeoutMs: number): SkeinError {
  const message = `${address} did not finish its handshake in ${timeoutMs} ms`
  const cause = new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'handshake', timeoutMs })
  return new SkeinError('ERR_SKEIN_UNREACHABLE', message, { address }, { cause })
}

function handshakeClosedError(address: string, { evidence, reason }: ConnectionEnd): SkeinError {
  const message = `${address} closed the connection during the handshake${reason && `: ${reason}`}`
  // `evidenceOf` reads this error code.
  const cause = evidence === 'reset' ? Object.assign(new Error(message), { code: 'ECONNRESET' }) : undefined
  return new SkeinError('ERR_SKEIN_UNREACHABLE', message, { address }, { cause })
}

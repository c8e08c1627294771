import { randomBytes } from 'node:crypto'
import debug from 'debug'
import { abortable } from '../../base/async/abort.js'
import { type Deferred, deferred } from '../../base/async/deferred.js'
import { SharedIntervals } from '../../base/async/shared-intervals.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import type { MessageChannel, RaftLane } from '../../base/wire/index.js'
import type { NodeIdConflict } from '../../model/nodes/duplicates.js'
import { type Identity, type LinkRole, type LinkSide, mustRenew, readCertificate } from '../../protocol/security/index.js'
import { LinkAdmission } from './admission.js'
import { BulkLinks } from './bulk-links.js'
import { ClientVerifier } from './client-verifier.js'
import { renamedMark } from './duplicate-ids.js'
import type { LinkPurpose } from './handshake.js'
import { hasStalledAfterConnect, stallTolerantTimeout } from './lateness.js'
import { Link, type LinkEvents, type LinkHost } from './link.js'
import { type LinkOptions, type ResolvedLinkOptions, resolveLinkOptions } from './options.js'
import { Reconnector } from './reconnector.js'
import type { CallOptions } from './rpc.js'
import { StuckLinks } from './stuck-links.js'
import { type Connection, type ConnectionEnd, type Diversion, type Evidence, evidenceOf, type Listener } from './transport.js'

const log = debug('skein:links')

/** Receives a message and its authenticated sender. */
export type MessageListener = (from: Identity, message: Uint8Array) => void

/** A change in the pool's links. */
export type LinkEvent =
  /** A link to this peer came up, in either direction. Not emitted for clients and newcomers. @see Link.dialledAt */
  | { readonly type: 'up'; readonly node: string; readonly identity: Identity; readonly dialledAt: string | undefined }
  /** There is no link to this peer any more. */
  | { readonly type: 'down'; readonly node: string; readonly evidence: Evidence; readonly reason: string }
  /** A kept peer could not be linked; it is tried again. */
  | {
      readonly type: 'missed'
      readonly node: string
      readonly address: string
      readonly evidence: Evidence
      readonly error: SkeinError
    }
  /** An incoming connection was refused in the handshake. */
  | { readonly type: 'refused'; readonly remote: string; readonly error: SkeinError }

/** How often something happened since the pool began. */
export interface LinkCounters {
  /** Incoming handshakes that failed. */
  readonly refused: number
  /** Connections cut off because too many were in their handshake. */
  readonly crowdedOut: number
  /** Links and handshakes ended because the other end broke the protocol. */
  readonly malformed: number
  /** Raft frames dropped by congested links. */
  readonly dropped: number
}

export interface DialOptions {
  readonly signal?: AbortSignal | undefined
  /** Milliseconds until the dial is given up with ERR_SKEIN_UNREACHABLE. Default 10,000. */
  readonly deadlineMs?: number | undefined
  /** Default `all`. A `bulk` link is an extra link for large transfers, which only its dialler tracks and closes. */
  readonly purpose?: LinkPurpose | undefined
}

/** The default deadline of a call, including the wait for a link. */
const callDefaultMs = 30_000
const dialDefaultMs = 10_000
/** A borrower has another way to the peer, so it does not wait long for a firewall that drops its packets. */
const borrowWithinMs = 3_000
/** Calls that may wait for one link to come up. */
const waitersMax = 1024

/** All links of one process: at most one per peer, whoever dialled; kept peers are redialled for ever. */
export class LinkPool implements AsyncDisposable {
  readonly #host: LinkHost
  readonly #options: ResolvedLinkOptions
  readonly #rounds: SharedIntervals
  readonly instance: string
  readonly #links = new Map<string, Link>()
  /** Every link that has not ended yet, in whatever state. */
  readonly #open = new Set<Link>()
  readonly #shaking = new Set<Link>()
  readonly #admission: LinkAdmission
  /** Links from peers without a certificate, oldest first. */
  readonly #newcomers = new Set<Link>()
  readonly #reconnectors = new Map<string, Reconnector>()
  /** The users that requested each kept link. */
  readonly #users = new Map<string, Set<string>>()
  readonly #waiting = new Map<string, Set<Deferred<Link>>>()
  readonly #observers = new Set<(event: LinkEvent) => void>()
  readonly #clients: ClientVerifier
  /** Abort controllers of the dials in progress. */
  readonly #dials = new Set<AbortController>()
  readonly #bulk: BulkLinks
  readonly #stuck: StuckLinks
  readonly #listeners = new Map<MessageChannel, MessageListener>()
  readonly #ended = deferred<unknown>()
  #listener: Listener | undefined
  #stopping = false
  #stopped: Promise<void> | undefined
  #refused = 0
  #crowdedOut = 0
  #malformed = 0
  #dropped = 0

  private constructor(host: LinkHost, options: LinkOptions) {
    this.#options = resolveLinkOptions(options)
    const { clock, linksMax, isRenamed } = this.#options
    this.instance = (isRenamed ? renamedMark : '') + randomBytes(12).toString('hex')
    this.#admission = new LinkAdmission({
      clock,
      linksMax,
      count: () => this.#open.size - this.#shaking.size,
      link: (node) => this.#links.get(node),
    })
    this.#clients = new ClientVerifier(this.#options.clock)
    this.#rounds = new SharedIntervals(this.#options.clock, this.#options.keepAliveMs)
    this.#bulk = new BulkLinks({ clock: this.#options.clock, dial: (node, address) => this.#dialBulk(node, address) })
    this.#stuck = new StuckLinks({
      clock: this.#options.clock,
      link: (node) => this.#links.get(node),
      dial: (node, deadlineMs, signal) => this.#dial(this.#addressOf(node), { deadlineMs, signal }, node),
    })
    this.#host = {
      node: host.node,
      handlers: host.handlers,
      onRejected: (...rejection) => host.onRejected?.(...rejection),
      ...(host.authorize && { authorize: host.authorize }),
      ...(host.authorizeOutgoing && { authorizeOutgoing: host.authorizeOutgoing }),
      credentials: host.credentials,
      admit: (identity, process, version, remote) =>
        this.#admission.rejection(identity, process, remote) ?? host.admit(identity, process, version, remote),
      onRaftFrame: (from, frame) => host.onRaftFrame(from, frame),
      onMessage: (channel, from, message) => this.#listeners.get(channel)?.(from, message),
    }
  }

  /**
   * A pool that takes links at `listen` (`host:port`, port 0 for a free one) and dials.
   * @throws {SkeinError} ERR_SKEIN_PORT_IN_USE, ERR_SKEIN_INVALID_OPTION
   */
  static async listen(host: LinkHost, options: LinkOptions & { readonly listen: string }): Promise<LinkPool> {
    const pool = new LinkPool(host, options)
    pool.#listener = await pool.#options.transport.listen(options.listen, host.credentials, (connection) =>
      pool.#accept(connection),
    )
    return pool
  }

  /** A pool that only dials. */
  static client(host: LinkHost, options: LinkOptions): LinkPool {
    return new LinkPool(host, options)
  }

  /** The actual `host:port` it listens on; '' for a client. */
  get address(): string {
    return this.#listener?.address ?? ''
  }

  /** Never rejects. Resolves to undefined after `stop`, or to the error if a bug stopped the pool. */
  get ended(): Promise<unknown> {
    return this.#ended.promise
  }

  /** See `LinkOptions.isRenamed`. */
  get isRenamed(): boolean {
    return this.#options.isRenamed
  }

  /** The nodes that two live processes have claimed here in the last minutes. */
  get rivals(): readonly NodeIdConflict[] {
    return this.#admission.rivals.list(this.#options.clock.now())
  }

  get counters(): LinkCounters {
    let dropped = this.#dropped
    for (const link of this.#open) dropped += link.dropped
    return {
      refused: this.#refused + (this.#listener?.turnedAway ?? 0),
      crowdedOut: this.#crowdedOut,
      malformed: this.#malformed,
      dropped,
    }
  }

  /**
   * Links to the peer at the address, which `link.identity` identifies. May return an existing link to the same process.
   * @throws {SkeinError} ERR_SKEIN_UNREACHABLE, ERR_SKEIN_BAD_JOIN_SECRET, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_WIRE_VERSION,
   * ERR_SKEIN_REMOVED, ERR_SKEIN_FORBIDDEN, ERR_SKEIN_ALREADY_EXISTS (our node id is in use), ERR_SKEIN_PRECONDITION (the address
   * is our own, or that peer has no cluster yet), ERR_SKEIN_ABORTED, ERR_SKEIN_STOPPED, or the error of its `admit`
   */
  async dial(address: string, options: DialOptions = {}): Promise<Link> {
    return await this.#dial(address, options)
  }

  /** @param meant the expected node id. Any other node is refused before either end adopts the link. */
  async #dial(address: string, { signal, deadlineMs = dialDefaultMs, purpose }: DialOptions, meant?: string): Promise<Link> {
    if (this.#stopping) throw stopped()
    if (signal?.aborted) throw abortedDial(address, signal)
    const { clock, transport } = this.#options
    const giveUp = new AbortController()
    const onAbort = (): void => giveUp.abort(abortedDial(address, signal))
    signal?.addEventListener('abort', onAbort, { once: true })
    const cancel = stallTolerantTimeout(clock, deadlineMs, () => giveUp.abort(noResponseError(address, deadlineMs)))
    this.#dials.add(giveUp)
    let connection: Connection | undefined
    try {
      connection = await transport.dial(address, this.#host.credentials, giveUp.signal)
      giveUp.signal.throwIfAborted()
      return await abortable(this.#shake(connection, 'dialler', purpose, meant), giveUp.signal, `dial ${address}`)
    } catch (error) {
      const isLate = isSkeinError(giveUp.signal.reason, 'ERR_SKEIN_UNREACHABLE')
      if (isLate && hasStalledAfterConnect(error)) throw noResponseError(address, deadlineMs, stalledMessage)
      throw giveUp.signal.aborted ? giveUp.signal.reason : error
    } finally {
      cancel()
      signal?.removeEventListener('abort', onAbort)
      this.#dials.delete(giveUp)
      if (giveUp.signal.aborted) connection?.destroy()
    }
  }

  /**
   * Keeps a link to this peer from now on. A later call may change the address.
   * @param user names the caller. The link is kept until all users have released it.
   */
  keep(node: string, address: string, user = 'peer'): void {
    if (this.#stopping || node === this.#host.node) return
    const users = this.#users.get(node) ?? new Set()
    this.#users.set(node, users.add(user))
    const reconnector = this.#reconnectors.get(node)
    if (reconnector !== undefined) {
      reconnector.move(address)
      return
    }
    const begun = new Reconnector(address, {
      options: this.#options,
      dial: (to, signal) => this.#dialPeer(node, to, signal),
      isUp: () => this.#links.has(node),
      missed: (to, error) => this.#emit({ type: 'missed', node, address: to, evidence: evidenceOf(error), error }),
    })
    this.#reconnectors.set(node, begun)
    begun.start()
  }

  /** Reports that a kept peer is not responding. Its link is replaced if it proves to be stuck. Idempotent. */
  suspect(node: string): void {
    if (this.#reconnectors.has(node)) this.#stuck.suspect(node)
  }

  /** Releases one user's hold. After the last release, a link that we dialled closes once neither end uses it. */
  release(node: string, user: string): void {
    const users = this.#users.get(node)
    if (users?.delete(user) !== true || users.size > 0) return
    this.#unkeep(node)
    const link = this.#links.get(node)
    // Do not close at once: a worker may run its session over the link that we dialled to observe it.
    if (link?.side === 'dialler') this.#closeUnused(link, 'not in use', () => this.#reconnectors.has(node))
  }

  /** Stops keeping this peer for all users, and closes its link. */
  forget(node: string): void {
    this.#unkeep(node)
    this.#bulk.close(node, 'forgotten')
    this.#links.get(node)?.close('forgotten')
  }

  #unkeep(node: string): void {
    this.#users.delete(node)
    this.#reconnectors.get(node)?.stop()
    this.#reconnectors.delete(node)
    this.#stuck.forget(node)
    this.#bulk.closeIdle(node, 'forgotten')
    if (this.#waiting.has(node)) this.#failWaiters(node, noLinkTo(node))
  }

  /** Closes the link after `unusedMs` without calls, unless it is wanted again by then. */
  #closeUnused(link: Link, reason: string, isWanted = (): boolean => false): void {
    const { clock, unusedMs } = this.#options
    const check = (): void => {
      if (isWanted()) return
      if (link.isUnusedFor(unusedMs)) link.close(reason)
      else cancel = clock.after(unusedMs, check)
    }
    let cancel = clock.after(unusedMs, check)
    void link.ended.then(() => cancel())
  }

  /** Closes all links to these peers, bulk links included. If `role` is given, closes only links with that role. */
  dismiss(nodes: ReadonlySet<string>, reason: string, role?: LinkRole): void {
    for (const link of [...this.#open]) {
      if (!link.isUp || !nodes.has(link.identity.node)) continue
      if (role === undefined || link.identity.role === role) link.close(reason)
    }
  }

  /** Closes the links of clients whose certificates are no longer valid. The checks run in the background, in batches. */
  verifyClients(): void {
    this.#clients.verify(this.#open)
  }

  /** Closes every link, including those of clients. Kept peers are redialled with the current certificate. */
  renewLinks(reason: string): void {
    for (const link of [...this.#open]) if (link.isUp) link.close(reason)
  }

  /** The main link to each linked peer. */
  get links(): readonly Link[] {
    return [...this.#links.values()]
  }

  /** All links that are up and whose other end has this role. */
  linksOfRole(role: LinkRole): readonly Link[] {
    return [...this.#open].filter((link) => link.isUp && link.identity.role === role)
  }

  /** The main link to this peer, if it is up. */
  link(node: string): Link | undefined {
    return this.#links.get(node)
  }

  /** Sends if it can be sent now: false when there is no link, it is congested, or the frame is over its bound. */
  sendRaft(node: string, frame: Uint8Array, lane?: RaftLane): boolean {
    return this.#links.get(node)?.sendRaft(frame, lane) ?? false
  }

  /** Sends one message if it can be sent now: false when there is no link, or it is congested. */
  send(node: string, channel: MessageChannel, message: Uint8Array): boolean {
    return this.#links.get(node)?.send(channel, message) ?? false
  }

  /** Lets another protocol share the port of the links. */
  divert(diversion: Diversion | undefined): void {
    this.#listener?.divert?.(diversion)
  }

  /** Sets the channel's single listener. */
  onMessage(channel: MessageChannel, listener: MessageListener): void {
    this.#listeners.set(channel, listener)
  }

  /**
   * Calls a method of this peer; if the peer is kept, waits for a link within the deadline.
   * @throws {SkeinError} ERR_SKEIN_UNREACHABLE (never sent), ERR_SKEIN_LINK_LOST (sent, and the outcome is unknown), ERR_SKEIN_TIMEOUT,
   * ERR_SKEIN_ABORTED, ERR_SKEIN_BUSY, ERR_SKEIN_STOPPED, or what the handler threw
   */
  async call(
    node: string,
    method: string,
    params: unknown,
    { signal, deadlineMs = callDefaultMs, channel }: CallOptions = {},
  ): Promise<unknown> {
    const { clock } = this.#options
    const beganMs = clock.now()
    const link = await this.#linkTo(node, signal, deadlineMs)
    return link.call(method, params, { signal, deadlineMs: deadlineMs - (clock.now() - beganMs), channel })
  }

  /** A stream from this peer; waits for the link as `call` does. The deadline, if given, is for the whole stream. @throws as `call`, while iterating */
  async *stream(
    node: string,
    method: string,
    params: unknown,
    options: CallOptions = {},
  ): AsyncGenerator<unknown, void, undefined> {
    const link = await this.#linkTo(node, options.signal, options.deadlineMs)
    yield* link.stream(method, params, options)
  }

  /** Sends chunks up as fast as the peer takes them; resolves with its result. @throws as `call`, or what `chunks` throws */
  async streamUp(
    node: string,
    method: string,
    params: unknown,
    chunks: AsyncIterable<Uint8Array>,
    options: CallOptions = {},
  ): Promise<unknown> {
    const link = await this.#linkTo(node, options.signal, options.deadlineMs)
    return link.streamUp(method, params, chunks, options)
  }

  /**
   * Calls a kept peer over a second link, so that a large transfer delays no other traffic. Other peers have no known address and
   * are called over the main link.
   * @throws as `dial` and `call`
   */
  async callBulk(node: string, method: string, params: unknown, options: CallOptions = {}): Promise<unknown> {
    if (!this.#reconnectors.has(node)) return await this.call(node, method, params, options)
    return await this.#bulk.with(node, (link) => link.call(method, params, options))
  }

  /** The second link to any peer, for streams. @throws as `dial` */
  borrowBulk(node: string, address: string): Promise<{ readonly link: Link; release(): void }> {
    return this.#bulk.borrow(node, address)
  }

  /** Calls the observer synchronously for every event. Returns a function that unsubscribes. */
  observe(observer: (event: LinkEvent) => void): () => void {
    this.#observers.add(observer)
    return () => this.#observers.delete(observer)
  }

  /** Closes the listener and all links, and resolves when they have ended. Idempotent. */
  stop(): Promise<void> {
    this.#stopped ??= this.#stop()
    return this.#stopped
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  async #stop(): Promise<void> {
    this.#stopping = true
    const unlistened = this.#listener?.close()
    for (const reconnector of this.#reconnectors.values()) reconnector.stop()
    this.#reconnectors.clear()
    this.#users.clear()
    this.#clients.stop()
    for (const node of [...this.#waiting.keys()]) this.#failWaiters(node, stopped())
    for (const dial of this.#dials) dial.abort(stopped())
    this.#bulk.closeAll('stopped')
    const ended = [...this.#open].map((link) => link.ended)
    for (const link of [...this.#open]) link.close('stopped')
    await Promise.all(ended)
    await unlistened
    this.#ended.resolve(undefined)
  }

  #accept(connection: Connection): void {
    if (this.#stopping || this.#shaking.size >= this.#options.handshakesMax) {
      this.#crowdedOut++
      connection.destroy()
      return
    }
    this.#shake(connection, 'acceptor').catch((error: SkeinError) => {
      this.#refused++
      if (!this.#stopping) this.#emit({ type: 'refused', remote: connection.remote, error })
    })
  }

  /** Runs the handshake on a connection and adds the link to the pool. */
  #shake(connection: Connection, side: LinkSide, purpose: LinkPurpose = 'all', meant?: string): Promise<Link> {
    const { promise, resolve, reject } = deferred<Link>()
    const events: LinkEvents = {
      up: (link) => {
        this.#shaking.delete(link)
        this.#admission.take(link)
        resolve(this.#adopt(link))
        if (this.#hasOutgrown(connection.shown)) link.close('new certificate')
      },
      failed: (error) => {
        this.#shaking.delete(link)
        reject(error)
      },
      down: (gone, end) => this.#onDown(gone, end),
      malformed: (error) => {
        this.#malformed++
        log('%s broke the protocol: %s', connection.remote, error.message)
      },
      fault: (error) => this.#fault(error),
    }
    const link = new Link({
      connection,
      side,
      meant,
      host: this.#host,
      options: this.#options,
      rounds: this.#rounds,
      instance: this.instance,
      purpose,
      events,
    })
    this.#open.add(link)
    if (side === 'acceptor') this.#shaking.add(link)
    void link.ended.then(() => {
      this.#open.delete(link)
      this.#newcomers.delete(link)
      this.#dropped += link.dropped
    })
    link.start()
    return promise
  }

  /** Whether our role changed during the handshake. The other end would see the old role for the life of the link. */
  #hasOutgrown(presented: Uint8Array | undefined): boolean {
    const own = this.#host.credentials.certificate
    if (presented === undefined || own === undefined || Buffer.compare(presented, own.der) === 0) return false
    return readCertificate(presented).subject.unit !== own.subject.unit
  }

  /** Registers a new link. Returns the link to use for that peer, which may be the existing link. */
  #adopt(link: Link): Link {
    const { node, role } = link.identity
    if (role === 'newcomer') this.#evictFor(link)
    // The node was promoted, so its worker links use an outdated key.
    if (role === 'manager') this.dismiss(new Set([node]), 'it is a manager', 'worker')
    // The peer can present its renewed certificate only on a new link.
    if (mustRenew(link.identity)) this.#closeUnused(link, 'renewed since, or to be renewed first')
    // Clients and newcomers have no node id to index by. A bulk link belongs to the caller that dialled it.
    if (node === '' || link.purpose === 'bulk' || mustRenew(link.identity)) return link
    const before = this.#links.get(node)
    if (before !== undefined && !this.#supersedes(link, before)) {
      link.retire()
      return before
    }
    this.#links.set(node, link)
    // Messages in a stuck link are lost, so observers must see its replacement as `down` and `up`.
    const same = before?.instance === link.instance && before.identity.role === link.identity.role && !this.#stuck.isDoubted(node)
    if (before !== undefined && same) before.retire()
    else {
      if (before !== undefined) {
        before.close('superseded')
        this.#emit({ type: 'down', node, evidence: 'closed', reason: 'superseded' })
      }
      this.#emit({ type: 'up', node, identity: link.identity, dialledAt: link.dialledAt })
    }
    this.#reconnectors.get(node)?.linkUp()
    for (const waiter of this.#waiting.get(node) ?? []) waiter.resolve(link)
    this.#waiting.delete(node)
    return link
  }

  /** Evicts the oldest newcomer at the limit. A real join takes milliseconds, so idle strangers cannot lock it out. */
  #evictFor(newcomer: Link): void {
    const [oldest] = this.#newcomers
    if (oldest !== undefined && this.#newcomers.size >= this.#options.newcomersMax) {
      this.#newcomers.delete(oldest)
      oldest.close('too many newcomers')
    }
    this.#newcomers.add(newcomer)
  }

  /**
   * Whether a new link replaces the existing link. Normally it does, as `DuplicateIds` keeps a second process out. When two processes
   * dial each other at once, both keep the link that the smaller node id dialled. A link older than the dial timeout is not part
   * of such a race: the dialler had lost it or found it stuck.
   */
  #supersedes(link: Link, before: Link): boolean {
    if (before.instance !== link.instance || before.side === link.side || before.ageMs > dialDefaultMs) return true
    const weAreSmaller = this.#host.node < link.identity.node
    return (link.side === 'dialler') === weAreSmaller
  }

  #onDown(link: Link, { evidence, reason }: ConnectionEnd): void {
    const { node } = link.identity
    if (this.#links.get(node) !== link) return
    this.#links.delete(node)
    this.#emit({ type: 'down', node, evidence, reason })
    this.#reconnectors.get(node)?.linkDown()
  }

  async #dialPeer(node: string, address: string, signal: AbortSignal): Promise<void> {
    const link = await this.#dial(address, { signal }, node)
    if (this.#links.get(node) === link) return
    // A peer that must renew its certificate gets no main link, but may renew over this link. Do not redial while it lasts.
    const end = (): void => link.close('not in use')
    signal.addEventListener('abort', end, { once: true })
    if (signal.aborted) end()
    await link.ended
    signal.removeEventListener('abort', end)
  }

  async #dialBulk(node: string, address: string | undefined): Promise<Link> {
    const deadlineMs = address === undefined ? dialDefaultMs : borrowWithinMs
    return await this.#dial(address ?? this.#addressOf(node), { purpose: 'bulk', deadlineMs }, node)
  }

  /** @throws {SkeinError} ERR_SKEIN_UNREACHABLE: the peer is not kept */
  #addressOf(node: string): string {
    const address = this.#reconnectors.get(node)?.address
    if (address === undefined) throw noLinkTo(node)
    return address
  }

  async #linkTo(node: string, signal: AbortSignal | undefined, deadlineMs = callDefaultMs): Promise<Link> {
    if (this.#stopping) throw stopped()
    const link = this.#links.get(node)
    if (link !== undefined) return link
    if (!this.#reconnectors.has(node)) throw noLinkTo(node)
    const waiters = this.#waiting.get(node) ?? new Set()
    if (waiters.size >= waitersMax)
      throw new SkeinError('ERR_SKEIN_BUSY', `${waitersMax} calls wait for a connection to ${node}`, { limit: 'waiting calls' })
    const waiter = deferred<Link>()
    waiters.add(waiter)
    this.#waiting.set(node, waiters)
    const cancel = stallTolerantTimeout(this.#options.clock, deadlineMs, () => waiter.reject(noLinkTo(node)))
    try {
      return await (signal === undefined ? waiter.promise : abortable(waiter.promise, signal, `call to ${node}`))
    } finally {
      cancel()
      waiters.delete(waiter)
    }
  }

  #failWaiters(node: string, error: SkeinError): void {
    for (const waiter of this.#waiting.get(node) ?? []) waiter.reject(error)
    this.#waiting.delete(node)
  }

  #emit(event: LinkEvent): void {
    log('%o', event)
    try {
      for (const observer of [...this.#observers]) observer(event)
    } catch (error) {
      this.#fault(error)
    }
  }

  /** Stops the pool after a bug and reports the error through `ended`. Never exits, because the process belongs to the host. */
  #fault(error: unknown): void {
    log('fault: %O', error)
    this.#ended.resolve(error)
    void this.stop()
  }
}

function stopped(): SkeinError {
  return new SkeinError('ERR_SKEIN_STOPPED', 'the links of this peer are stopped', { what: 'links' })
}

const stalledMessage =
  '; TCP connected, but TLS stalled, so the peer is frozen or overloaded, or the path drops large packets (lower the MTU)'

function noResponseError(address: string, timeoutMs: number, more = ''): SkeinError {
  const cause = new SkeinError('ERR_SKEIN_TIMEOUT', 'no response', { what: 'dial', timeoutMs })
  return new SkeinError(
    'ERR_SKEIN_UNREACHABLE',
    `${address}: no response within ${Math.round(timeoutMs)} ms${more}`,
    { address },
    { cause },
  )
}

function abortedDial(address: string, signal: AbortSignal | undefined): SkeinError {
  return new SkeinError('ERR_SKEIN_ABORTED', `dial ${address}: aborted`, { what: 'dial' }, { cause: signal?.reason })
}

export function noLinkTo(node: string): SkeinError {
  return new SkeinError('ERR_SKEIN_UNREACHABLE', `there is no connection to ${node}`, { address: node })
}

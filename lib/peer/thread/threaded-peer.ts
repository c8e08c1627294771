/**
 * Implements `createPeer` with `thread: true`. The real peer runs in a worker thread, so it keeps working while the app blocks
 * its event loop. The app gets a `ThreadedPeer`, which forwards calls to that thread and runs the app's handlers locally.
 */
import { hostname } from 'node:os'
import { whenAborted } from '../../base/async/abort.js'
import { awaitHostStop } from '../../base/async/handler-group.js'
import { messageOf } from '../../base/errors.js'
import { systemClock, systemRandom } from '../../base/system.js'
import { noThreadMessage } from '../../features/machines/index.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import type { Endpoints } from '../../protocol/contract/networks.js'
import { AppEvents, warnIfUnknown } from '../app-events.js'
import { AppSide } from '../client/app-side.js'
import { ClusterAccessors } from '../cluster-accessors.js'
import { publicEndpoints } from '../discovery/public-endpoints.js'
import { driverModuleMessage, isModule } from '../driver-module.js'
import { sampleStalls } from '../event-sources.js'
import { type PeerOptions, type ResolvedPeerOptions, resolvePeerOptions } from '../options.js'
import { checkLeaveOptions, checkStop, type LeaveOptions, type StopOptions } from '../stopping/stop-options.js'
import type { Dashboard, Peer, PeerEvents } from '../types.js'
import type { PeerProperties, PeerReadings } from './protocol.js'
import { RemoteCaller } from './remote-caller.js'
import { remoteClients, remoteEndpoints } from './remote-endpoints.js'
import { responseMsMax, ThreadHandle } from './thread.js'

/** An idle thread responds in a fraction of a millisecond. */
const propertiesTimeoutMs = 20

/** @param network For tests: the URL of a module whose export `network` is a `PeerNetwork`. */
export async function createPeerInThread(inputOptions: PeerOptions, hangMs: number, network?: string): Promise<Peer> {
  const { drivers, logger, signal, machines: _, ...plain } = inputOptions
  const isEmpty = Array.isArray(drivers) && drivers.length === 0
  if (drivers !== undefined && !isModule(drivers) && !isEmpty)
    throw invalidOption('drivers', `drivers: functions cannot cross into a thread; ${driverModuleMessage}`, undefined)
  const resolved = resolvePeerOptions({ ...inputOptions, drivers: [] }, hostname(), systemRandom)
  if (resolved.machines.size > 0) throw invalidOption('machines', `machines: ${noThreadMessage}`, undefined)
  const thread = new ThreadHandle(resolved.logger, { hangMs, hasLogger: logger !== undefined })
  const options = { ...plain, dir: resolved.dir, drivers: isModule(drivers) ? String(drivers) : drivers }
  let [thrown, term]: [unknown, number | undefined] = [undefined, undefined]
  thread.onLeads = (leading) => (term = leading)
  thread.channel.serve({
    async run(name) {
      try {
        return await (inputOptions[name as 'join' | 'passphrase'] as () => Promise<string>)()
      } catch (error) {
        thrown = error
        throw error
      }
    },
  })
  try {
    await thread.requireSharedClock()
    const readings = await thread.channel.call('startPeer', { options, network }, signal)
    const peer = new ThreadedPeer(thread, resolved, readings)
    thread.onLeads(term)
    return peer
  } catch (error) {
    await thread.close()
    // The app gets its own error back, not a copy.
    throw thrown !== undefined && messageOf(thrown) === messageOf(error) ? thrown : error
  }
}

class ThreadedPeer extends ClusterAccessors implements Peer {
  readonly #thread: ThreadHandle
  readonly #options: ResolvedPeerOptions
  readonly #app: AppSide
  readonly #events = new AppEvents()
  readonly #endpoints: Endpoints
  readonly #ended: Promise<unknown>
  readonly #announced = new Map<string, Disposable>()
  #last: PeerReadings
  /** Within a listener for `leader`, `leading` agrees with the event, even if the thread has moved on. */
  #leadsInEvent: boolean | undefined
  #isStopping = false
  #hasLeft = false
  #busySinceMs: number | undefined
  #stopSampling: (() => void) | undefined

  constructor(thread: ThreadHandle, options: ResolvedPeerOptions, readings: PeerReadings) {
    super(() => this.#app)
    const [caller, clients] = [new RemoteCaller(thread), remoteClients(thread)]
    this.#thread = thread
    this.#options = options
    this.#last = readings
    this.#endpoints = publicEndpoints(remoteEndpoints(thread, caller, clients))
    const [self, mayLead] = [() => ({ node: this.id }), () => this.#properties.mayLead]
    this.#app = new AppSide({ ...caller.makeDeps(), self, mayLead, rejectsMachines: true, peer: this })
    ClusterAccessors.forward(this.#app)
    thread.onLeads = (term) => {
      this.#remember({ leading: term !== undefined })
      this.#app.leadsIn(term)
    }
    thread.onNotice = (notice) => {
      if (notice.type === 'task left') clients.pool.leave(notice.task)
      if (notice.type === 'event') this.#emit(notice.event, notice.value)
    }
    thread.channel.serve({
      finishWork: (timeoutMs) => this.#app.finishWork(timeoutMs),
      stopHolders: (_, quorumGone) => this.#app.stop(quorumGone).then(() => this.#app.hasLeaderWork),
    })
    this.#ended = this.#awaitEnd()
    whenAborted(
      thread.ended,
      whenAborted(options.signal, () => void this.stop()),
    )
  }

  get id() {
    return this.#last.facts.id
  }
  get name() {
    return this.#properties.name
  }
  get role() {
    return this.#properties.role
  }
  get address() {
    return this.#properties.address
  }
  get leading() {
    return this.#leadsInEvent ?? this.#properties.leading
  }
  get ended() {
    return this.#ended
  }
  get endpoints() {
    return this.#endpoints
  }
  get monitoring() {
    return this.#last.facts.monitoring
  }
  get dashboard(): Dashboard | undefined {
    const { dashboard } = this.#last.facts
    return dashboard && { ...dashboard, link: (o) => this.#thread.callSync('link', o) }
  }

  /** Health routes read these at each request. While the thread is busy, they get the last known values without a wait. */
  get #properties(): PeerProperties {
    const thread = this.#thread
    const properties =
      this.#busySinceMs === undefined ? thread.tryCallSync('facts', undefined, propertiesTimeoutMs)?.value : undefined
    if (properties !== undefined) return this.#remember(properties)
    thread.catchUp()
    if (this.#busySinceMs === undefined) void this.#awaitProperties()
    const isOverdue = systemClock.now() - (this.#busySinceMs ?? 0) > responseMsMax
    if (!thread.ended.aborted && !isOverdue) return this.#last.facts
    // Try once more: the response may only have been delayed because the app's own event loop was blocked.
    const down = { ...this.#last.facts, leading: false, isReady: false, isLive: false, mayLead: false }
    return thread.tryCallSync('facts', undefined, propertiesTimeoutMs)?.value ?? down
  }

  async #awaitProperties(): Promise<void> {
    this.#busySinceMs = systemClock.now()
    this.#remember(await this.#thread.channel.call('facts').catch(() => ({})))
    this.#busySinceMs = undefined
  }

  #remember(properties: Partial<PeerProperties>): PeerProperties {
    this.#last = { ...this.#last, facts: { ...this.#last.facts, ...properties } }
    return this.#last.facts
  }

  ready(): boolean {
    return !this.#isStopping && this.#properties.isReady
  }

  live(): boolean {
    return this.#properties.isLive
  }

  status() {
    return this.#read('status')
  }

  metrics() {
    return this.#read('metrics')
  }

  /**
   * After a clean stop, returns the final snapshot. After a crash it throws, because the only snapshot is from the start and
   * would show a healthy peer.
   */
  #read<What extends 'status' | 'metrics'>(what: What): PeerReadings[What] {
    const { ended, failure } = this.#thread
    return ended.aborted && failure === undefined ? this.#last[what] : (this.#thread.callSync(what) as PeerReadings[What])
  }

  announce(name: string, addresses: Readonly<Record<string, string>>): Disposable {
    this.#thread.callSync('announce', [name, addresses])
    const announcement = {
      [Symbol.dispose]: (): void => {
        if (this.#announced.get(name) !== announcement) return
        this.#announced.delete(name)
        if (this.#thread.tryCallSync('withdraw', name) === undefined) void this.#thread.channel.notify('withdraw', name)
      },
    }
    this.#announced.set(name, announcement)
    return announcement
  }

  on<E extends keyof PeerEvents>(event: E, listener: (...args: PeerEvents[E]) => void): this {
    warnIfUnknown('on', event, this.#options.logger)
    this.#events.listen(event, listener, (present, call) => this.#duringLeaderEvent(present, call))
    if (event === 'stall') this.#sampleIfSubscribed()
    else if (this.#thread.tryCallSync('listen', event) === undefined) void this.#thread.channel.notify('listen', event)
    return this
  }

  off<E extends keyof PeerEvents>(event: E, listener: (...args: PeerEvents[E]) => void): this {
    warnIfUnknown('off', event, this.#options.logger)
    this.#events.off(event, listener as never)
    this.#sampleIfSubscribed()
    return this
  }

  async stop(options: StopOptions = {}): Promise<void> {
    checkStop(options, this.#options.dir)
    const { drain, timeoutMs, tasks } = options
    this.#isStopping = true
    // No job or cron run may start from now on.
    void this.#app.finishWork(timeoutMs)
    const stopRequest = this.#thread.channel.notify('stop', { drain, timeoutMs, tasks })
    await awaitHostStop(
      stopRequest.then(() => this.#ended),
      this.#app.handlers,
    )
  }

  async leave(options: LeaveOptions = {}): Promise<void> {
    checkLeaveOptions(options)
    if (this.#hasLeft) return
    await this.#thread.channel.call('leave', { drain: options.drain, timeoutMs: options.timeoutMs })
    this.#hasLeft = true
    await this.#ended
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  async #awaitEnd(): Promise<unknown> {
    const end = await this.#thread.channel.call('ended').catch((failure: unknown) => ({ failure, readings: this.#last }))
    this.#last = end.readings
    this.#events.forgetLeader()
    // Only after a failure or a hang is any work left.
    void this.#app.finishWork(0)
    await Promise.all([this.#app.stop(AbortSignal.abort()), this.#thread.close()])
    this.#sampleIfSubscribed()
    return end.failure
  }

  #emit(event: keyof PeerEvents, value: unknown): void {
    const notify = (): void => this.#events.notify(event, value as never)
    if (event === 'role') this.#remember({ role: (value as PeerEvents['role'][0]).role })
    if (event === 'leader') this.#duringLeaderEvent(value as PeerEvents['leader'][0], notify)
    else notify()
  }

  #duringLeaderEvent({ leader }: PeerEvents['leader'][0], call: () => void): void {
    this.#leadsInEvent = leader === this.id
    call()
    this.#leadsInEvent = undefined
  }

  #sampleIfSubscribed(): void {
    if (!this.#thread.ended.aborted && this.#events.listenerCount('stall') > 0) {
      this.#stopSampling ??= sampleStalls(systemClock, this.#events)
      return
    }
    this.#stopSampling?.()
    this.#stopSampling = undefined
  }
}

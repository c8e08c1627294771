/**
 * The worker thread's side of the option `thread: true`, which runs a peer or client off the app's event loop. It runs the app's
 * calls and streams, and renews the leases behind its locks, singletons and cron jobs even while the app's event loop is blocked.
 * If the app stays blocked for `hangMs`, it gives the leases up.
 */
import { setMaxListeners } from 'node:events'
import { writeSync } from 'node:fs'
import { SharedIntervals } from '../../base/async/shared-intervals.js'
import type { Logger } from '../../base/logger.js'
import { stderrLogger } from '../../base/loggers.js'
import { systemClock } from '../../base/system.js'
import { type LeaseRenewal, leaseLost } from '../../features/coordination/lease-renewal.js'
import { openLease } from '../../features/coordination/renewer.js'
import { deathGraceMs } from '../../model/apps/lease.js'
import { type ApiDeps, depsIn } from '../client/namespace-apis.js'
import { type FirstArgument, ThreadChannel } from './channel.js'
import { watchHangs } from './hang-watch.js'
import { ThreadOutbox } from './outbox.js'
import { type AppCalls, sharedCells, type ThreadCalls, type ThreadData, type UrgentMessage } from './protocol.js'
import { packError, packThreadValue } from './values.js'

/** How much of a stream is sent before waiting for the app to read it. Backpressure then reaches the stream's source. */
const aheadMax = { items: 256, bytes: 1024 * 1024 }

export class ThreadHost {
  readonly channel: ThreadChannel<ThreadCalls, AppCalls>
  readonly outbox = new ThreadOutbox((notices) => this.channel.notify('notices', notices))
  readonly leases = new Map<number, LeaseRenewal>()
  readonly logger: Logger
  /** Called when `hangReason` has changed, and after each `hangMs` of a hang. */
  readonly hangObservers = new Set<() => void>()
  /** Undefined unless the app hangs. */
  hangReason: string | undefined
  readonly #data: ThreadData
  /**
   * Writes heartbeats while any lease is open. The leader ends the leases of a dead process after `deathGraceMs`, so the app must
   * notice a dead thread sooner.
   */
  readonly #beats = new SharedIntervals(systemClock, deathGraceMs / 5)
  /** Never aborts: the reports of ended leases stop with the thread. */
  readonly #stopping = new AbortController().signal

  constructor(data: ThreadData) {
    this.#data = data
    this.channel = new ThreadChannel(data.ports.calls)
    const to = (level: keyof Logger) => (fields: object, message: string) =>
      this.outbox.push({ type: 'log', level, fields, words: message })
    this.logger = data.hasLogger
      ? { debug: to('debug'), info: to('info'), warn: to('warn'), error: to('error') }
      : stderrLogger(toStderr)
    setMaxListeners(0, this.#stopping)
  }

  start(): void {
    const { ports, hangMs, cells } = this.#data
    let cause: unknown
    process.on('uncaughtExceptionMonitor', (error) => (cause = error))
    // A blocked app does not receive the Worker's `exit` event, so report the exit on the urgent port and wake any synchronous
    // call.
    process.on('exit', (code) => {
      this.urgent({ type: 'died', cause: packError(cause ?? `exit code ${code}`) })
      this.count('responses')
    })
    // The `questions` port carries the app's synchronous calls.
    ports.questions.on('message', ([method, argument]: [string, unknown]) => this.#respond(method, argument))
    this.channel.serve({ ping: () => this.#beat(), now: () => systemClock.now(), flush: async () => await this.outbox.sent })
    watchHangs({
      clock: systemClock,
      hangMs,
      ping: () => this.channel.notify('ping'),
      ticks: () => Atomics.load(cells, sharedCells.turns),
      changed: (state) => this.#onAppStateChanged(state),
    })
  }

  serveCluster(deps: ApiDeps): void {
    const { caller } = deps
    this.channel.serve({
      call: ([method, params, head], signal) => caller.call(method, params as never, signal ? { ...head, signal } : head),
      stream: ({ id, verb, params, head }, signal) => this.pump(id, caller.stream(verb, params as never, signal, head), signal),
      openLease: (request) => this.#openLease({ ...deps, isInThread: true }, request),
      closeLease: ({ id, isAbandoned }) => this.leases.get(id)?.close(undefined, { isAbandoned }),
      followLease: async ({ id: to, lease, verb, params }, signal) =>
        await this.leases.get(lease)?.follow(verb, params as never, signal, (item) => this.urgent({ type: 'item', to, item })),
    })
  }

  /** Sends a stream to `RemoteCaller.read`. */
  async pump(id: number, items: AsyncIterable<unknown>, signal: AbortSignal): Promise<void> {
    let ahead = { items: 0, bytes: 0 }
    for await (const item of items) {
      if (signal.aborted) return
      const taken = this.channel.notify('item', [id, item], ahead)
      if (++ahead.items < aheadMax.items && ahead.bytes < aheadMax.bytes) continue
      await taken
      ahead = { items: 0, bytes: 0 }
    }
  }

  /** Posts to the port that the app can also read synchronously, while its event loop is blocked. */
  urgent(message: UrgentMessage): void {
    this.#data.ports.urgent.postMessage(packThreadValue(message))
  }

  /** Increments a counter in shared memory, and wakes the app if it is waiting on it. */
  count(what: Exclude<keyof typeof sharedCells, 'beatMs'>): void {
    Atomics.add(this.#data.cells, sharedCells[what], 1)
    Atomics.notify(this.#data.cells, sharedCells[what])
  }

  #respond(method: string, argument: unknown): void {
    const port = this.#data.ports.questions
    try {
      port.postMessage(['returned', packThreadValue(this.channel.run(method, argument))])
    } catch (error) {
      port.postMessage(['threw', packError(error)])
    }
    this.count('responses')
  }

  /**
   * Opens a lease and keeps renewing it. Its renewals, grants and end go to the app under `to`, the number that the app gave the
   * lease.
   */
  async #openLease(deps: ApiDeps, { id: to, terms, namespace }: FirstArgument<ThreadCalls['openLease']>) {
    const lease = await openLease(namespace === undefined ? deps : depsIn(namespace, deps), terms, this.#stopping)
    const endBeats = this.#beats.add(() => this.#beat())
    this.#beat()
    this.leases.set(to, lease)
    this.urgent({ type: 'renewed', to, renewal: lease.renewal })
    lease.start({
      renewed: (renewal) => this.urgent({ type: 'renewed', to, renewal }),
      granted: (grant) => this.urgent({ type: 'granted', to, grant }),
      ended: (reason) => {
        this.urgent({ type: 'ended', to, reason })
        this.leases.delete(to)
        endBeats()
      },
    })
    if (this.hangReason !== undefined) this.loseLeases(this.hangReason)
    return { id: lease.id, ttlMs: lease.ttlMs }
  }

  loseLeases(reason: string): void {
    for (const lease of this.leases.values()) void lease.close(leaseLost(reason, lease.ttlMs))
  }

  /** Writes a heartbeat to shared memory, from which the app can tell that this thread is alive. */
  #beat(): void {
    Atomics.store(this.#data.cells, sharedCells.beatMs, systemClock.now())
  }

  #onAppStateChanged(state: 'hangs' | 'runs'): void {
    const { hangMs } = this.#data
    this.hangReason =
      state === 'runs' ? undefined : `the app has blocked its event loop for ${hangMs} ms; if it needs that long, raise hangMs`
    if (this.hangReason !== undefined) {
      this.logger.error({ hangMs, why: this.hangReason }, 'the app loses its leases and announcements')
      this.loseLeases(this.hangReason)
    }
    for (const observer of this.hangObservers) observer()
  }
}

/** A worker's `process.stderr` passes through the app's event loop, so it could never report a hang. */
function toStderr(text: string): void {
  try {
    writeSync(2, text)
  } catch {
    // A closed or full pipe must not end the peer.
  }
}

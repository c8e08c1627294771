// A simulated cluster for testing locks, duties and queues. Each `SimProcess` is an app with a real `Coordinator`, which calls
// the leader's real handlers, controllers and store in virtual time. Raft is reduced to one log and a changing leader.

import { setMaxListeners } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import { whenAborted } from '../../../../lib/base/async/abort.js'
import type { Clock } from '../../../../lib/base/clock.js'
import { SkeinError } from '../../../../lib/base/errors.js'
import { silentLogger } from '../../../../lib/base/logger.js'
import { pause } from '../../../../lib/base/pause.js'
import { type Random, seededRandom } from '../../../../lib/base/random.js'
import { callsOver } from '../../../../lib/control/client/calls.js'
import { writerOf } from '../../../../lib/control/manager/api/writer.js'
import { Coordinator } from '../../../../lib/features/coordination/coordinator.js'
import { leaseHandlers } from '../../../../lib/features/coordination/leader/handlers.js'
import { LeaseController } from '../../../../lib/features/coordination/leader/lease-controller.js'
import { JobActivity } from '../../../../lib/features/queues/activity/job-activity.js'
import { queuesClient } from '../../../../lib/features/queues/client.js'
import { queueHandlers } from '../../../../lib/features/queues/leader/handlers.js'
import { QueueController } from '../../../../lib/features/queues/leader/queue-controller.js'
import { jobScheduleController } from '../../../../lib/features/queues/schedules/controller.js'
import { scheduleHandlers } from '../../../../lib/features/queues/schedules/handlers.js'
import { OptionWarnings } from '../../../../lib/model/option-warnings.js'
import type { CallHead } from '../../../../lib/protocol/contract/call.js'
import type { ControlCaller, StreamMethod } from '../../../../lib/protocol/contract/control.js'
import { readParams } from '../../../../lib/protocol/contract/read-params.js'
import type { Store } from '../../../../lib/protocol/store/store.js'
import { found, type Harness, newestLevel, node, openHarness } from '../../protocol/store/harness.js'

const stepMs = 10
const notLeader = new SkeinError('ERR_SKEIN_NOT_LEADER', 'deposed', { leader: undefined })
const linkLost = new SkeinError('ERR_SKEIN_LINK_LOST', 'link lost', { node: 'leader' })

interface Leader {
  readonly controller: LeaseController
  readonly queues: QueueController
  readonly handlers: ReturnType<typeof leaseHandlers> & ReturnType<typeof queueHandlers> & ReturnType<typeof scheduleHandlers>
  stop(): void
}

export class SimCluster {
  /** The real store, with its log and a manual clock. */
  readonly harness: Harness
  readonly random: Random
  readonly processes = new Map<string, SimProcess>()
  leader: Leader
  /** Added to the leader's wall clock. */
  wallShiftMs = 0
  /** The share of responses that are lost, and of requests that arrive a second time much later. */
  lossRate = 0
  /** How long a command that a leader has accepted takes to commit. The next leader may plan before that. */
  commitMs = 0
  #epoch = 0
  #term = 0

  /** Bootstraps a cluster with the workers a to h and z, and the managers m and n. */
  static async open(seed = 1): Promise<SimCluster> {
    const harness = await openHarness({ seed })
    const managers = [...'mn'].flatMap((id, at) =>
      node(id).map((op) => (op.op === 'node.create' ? { ...op, role: 'manager' as const, raftId: at + 2 } : op)),
    )
    await harness.submit(found, newestLevel, ...[...'abcdefghz'].flatMap((id) => node(id)), ...managers)
    return new SimCluster(harness, seededRandom(seed + 1_000_000))
  }

  private constructor(harness: Harness, random: Random) {
    this.harness = harness
    this.random = random
    this.leader = this.elect()
  }

  get nowMs(): number {
    return this.harness.clock.now()
  }

  /**
   * Elects a new leader without informing the previous one. That still serves processes whose `stuckWith` points to it, but
   * cannot commit.
   */
  elect(): Leader {
    const { store: real, clock: base } = this.harness
    const wallMs = () => base.wallMs() + this.wallShiftMs
    const clock: Clock = { now: () => base.now(), after: base.after.bind(base), every: base.every.bind(base), wallMs }
    const confirm = async (): Promise<void> => {
      await pause(base, stepMs)
      if (this.leader.controller !== controller) throw notLeader
    }
    const submit: Store['submit'] = (ops, o) =>
      confirm().then(() =>
        this.commitMs === 0 ? real.submit(ops, o) : pause(base, this.commitMs).then(() => real.submit(ops, o)),
      )
    const [onWrite, onChange] = [real.onWrite.bind(real), real.onChange.bind(real)]
    const store = { view: () => real.view(), submit, time: real.time, onWrite, onChange } as Store
    const dial = async (address: string) => this.processes.get(address.slice(0, -2))?.dialResult ?? 'refused'
    const membership = { presentStart: (id: string) => this.processes.get(id)?.epoch }
    const controller = new LeaseController({ store, clock, confirm, dial, membership })
    const leaseLeftMs = (lease: string) => controller.leftMs(lease)
    const activity = new JobActivity(() => real.view(), clock, this.#term + 1)
    activity.inherit([])
    const queues = new QueueController({ store, clock, dial, membership, leaseLeftMs, logger: silentLogger }, activity)
    const [schedules, term] = [jobScheduleController({ store, clock, logger: silentLogger }), ++this.#term]
    schedules.start()
    controller.start()
    queues.start()
    const handlers = leaseHandlers({ store, clock, dial, electionMs: 1_000, leaseController: () => controller }, writerOf(store))
    const ofQueues = queueHandlers({
      store,
      clock,
      leaderWaitMs: 0,
      leading: () => true,
      linearizable: confirm,
      handover: { ready: async () => activity, page: async () => null },
      queueController: () => queues,
      status: () => ({ term }),
    })
    const stop = (): void => void Promise.all([controller.stop(), queues.stop().then(() => activity.close()), schedules.stop()])
    this.leader = { controller, queues, handlers: { ...handlers, ...ofQueues, ...scheduleHandlers({ store, clock }) }, stop }
    return this.leader
  }

  /** The managers stop, and start again from a snapshot. Elect a leader afterwards. */
  async restart(): Promise<void> {
    const { store } = this.harness
    this.leader.stop()
    await this.run(1_000)
    await store.restore(store.snapshot(), { index: store.appliedIndex })
  }

  /** @param rate The speed of the process's clock. */
  start(id: string, rate = 1): SimProcess {
    const process = new SimProcess(this, id, ++this.#epoch, rate)
    this.processes.set(id, process)
    return process
  }

  async run(forMs: number): Promise<void> {
    await setImmediate()
    for (let passedMs = 0; passedMs < forMs; passedMs += stepMs) {
      this.harness.clock.advance(stepMs)
      await new Promise((resolve) => process.nextTick(resolve))
    }
  }

  /** Runs until the promise settles. */
  async settle<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false
    void Promise.allSettled([promise]).then(() => {
      isSettled = true
    })
    for (const endMs = this.nowMs + 60_000; !isSettled; await this.run(stepMs))
      if (this.nowMs > endMs) throw new Error('never settled')
    return promise
  }
}

export class SimProcess {
  readonly coordinator: Coordinator
  readonly app
  /** Distinguishes this start of the process from earlier ones with the same id. */
  readonly epoch: number
  readonly clock: Clock
  readonly warnings: string[] = []
  /** `cut` drops packets, and `rejected` answers them with resets. `nat` refuses only incoming connections. */
  network: 'up' | 'cut' | 'rejected' | 'nat' = 'up'
  /** The error of a call that gets no answer. */
  silence: SkeinError = linkLost
  /** How long a call waits for its answer. */
  responseTimeoutMs = 1_000
  /** A leader that this process keeps calling instead of the current one. */
  stuckWith: Leader | undefined
  wallShiftMs = 0
  readonly #cluster: SimCluster
  #state: 'running' | 'paused' | 'dead' = 'running'
  #link = new AbortController()
  /** Callbacks that became due during a pause. */
  readonly #due = new Set<() => void>()

  constructor(cluster: SimCluster, id: string, epoch: number, rate: number) {
    this.#cluster = cluster
    this.epoch = epoch
    const base = cluster.harness.clock
    const timer = (kind: 'after' | 'every') => (ms: number, action: () => void) => {
      const own = (): void => action()
      const cancel = base[kind](ms / rate, () => (this.#state === 'dead' ? cancel() : this.#whenRunning(own)))
      return () => {
        cancel()
        this.#due.delete(own)
      }
    }
    this.clock = {
      now: () => base.now() * rate,
      wallMs: () => base.wallMs() + this.wallShiftMs,
      after: timer('after'),
      every: timer('every'),
    }
    const caller = { call: this.#call.bind(this), stream: this.#stream.bind(this) } as unknown as ControlCaller
    this.coordinator = new Coordinator({
      caller,
      clock: this.clock,
      random: cluster.random,
      logger: { warn: (o, message) => this.warnings.push('error' in o ? `${message}: ${String(o.error)}` : message) },
      self: () => ({ node: id, epoch }),
      mayLead: () => true,
      isRefused: async () => this.network === 'rejected',
    })
    const { queues } = queuesClient(callsOver(caller, this.clock, new OptionWarnings(silentLogger)))
    this.app = { id, queues, ...this.coordinator.api, onLeader: this.coordinator.onLeader }
  }

  /** What happens when the leader tries to connect to this process. */
  get dialResult(): 'accepting' | 'refused' | 'silent' {
    if (this.network === 'cut') return 'silent'
    return this.#state === 'dead' || this.network !== 'up' ? 'refused' : 'accepting'
  }

  kill(): void {
    this.#state = 'dead'
    this.breakLink()
  }

  breakLink(): void {
    this.#link.abort()
    this.#link = new AbortController()
  }

  pause(): void {
    this.#state = 'paused'
  }

  /** Like Node, runs the promise callbacks of each overdue timer before the next timer. */
  async resume(): Promise<void> {
    this.#state = 'running'
    for (const action of this.#due) {
      this.#due.delete(action)
      action()
      await setImmediate()
    }
  }

  /** Tells the process that it leads in this term, or with undefined that it does not lead. */
  leadsIn(term: number | undefined): void {
    this.#whenRunning(() => this.coordinator.leadsIn(term))
  }

  #whenRunning(action: () => void): void {
    if (this.#state === 'running') action()
    else this.#due.add(action)
  }

  get #isConnected(): boolean {
    return this.network === 'up' || this.network === 'nat'
  }

  #call(method: Exclude<keyof Leader['handlers'], StreamMethod>, params: unknown, head: CallHead): Promise<unknown> {
    const { random, lossRate, harness } = this.#cluster
    const result = Promise.withResolvers<unknown>()
    const cancel = this.clock.after(this.responseTimeoutMs, () => result.reject(this.silence))
    const arrive = async (): Promise<void> => {
      const response = (this.stuckWith ?? this.#cluster.leader).handlers[method](readParams(method, params) as never, {
        ...head,
        namespace: 'default',
        principal: { role: 'worker', node: head.by },
      })
      await Promise.allSettled([response])
      if (!this.#isConnected || random() < lossRate) return
      await pause(this.clock, stepMs + random() * lossRate * 2_000)
      cancel()
      result.resolve(response)
    }
    if (this.#isConnected) void arrive()
    if (this.#isConnected && random() < lossRate) harness.clock.after(random() * 5_000, () => void arrive())
    return result.promise
  }

  async *#stream(method: 'lease' | 'queues.follow', params: never, signal: AbortSignal): AsyncGenerator<unknown> {
    if (!this.#isConnected) throw linkLost
    const [{ signal: link }, ended] = [this.#link, new AbortController()]
    setMaxListeners(0, link)
    const unlisten = [whenAborted(link, () => ended.abort()), whenAborted(signal, () => this.#isConnected && ended.abort())]
    const context = { namespace: 'default', signal: ended.signal, principal: { role: 'worker' } } as never
    for await (const item of (this.stuckWith ?? this.#cluster.leader).handlers[method](
      readParams(method, params) as never,
      context,
    )) {
      await pause(this.clock, stepMs)
      // The reader cancelled while the network was cut.
      if (this.#isConnected && signal.aborted) break
      if (this.#isConnected) yield item
    }
    for (const each of unlisten) each()
    await pause(this.clock, stepMs)
    if (link.aborted) throw linkLost
  }
}

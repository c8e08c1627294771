/**
 * A job queue workload that runs during each step of the simulated drill, a seeded chaos test. It checks that no acknowledged job
 * is lost, that the jobs of a group run in order and one at a time, and that a counter which each completion increments is exact.
 */
import { pause } from '../../../../lib/base/pause.js'
import { Coordinator } from '../../../../lib/features/coordination/coordinator.js'
import { createQueue, type Queue } from '../../../../lib/features/queues/index.js'
import type { Operator } from './operator.js'

const groups = ['a', 'b']
/** The data of a job that is cancelled or replaced. */
const draft = 0
const jobsPerStep = 8
/** Long enough that a group's four jobs are still running when a step's overlapping fault begins, however late that is. */
const jobMs = 3_000

export class Mailroom {
  readonly #operator: Operator
  readonly #app: Coordinator
  readonly #queue: Queue<number>
  /** The attempt that last began in each group. */
  readonly #running = new Map<string | undefined, { readonly position: number; readonly signal: AbortSignal; isOver: boolean }>()
  #isWorking = false
  #lastPosition = 0

  constructor(operator: Operator) {
    const [{ caller, cluster }, { clock, random }] = [operator.terminal, operator.sim.time]
    this.#operator = operator
    this.#app = new Coordinator({ caller, clock, random, logger: { warn: () => undefined }, self: () => ({ node: 'mailroom' }) })
    this.#queue = createQueue({ duties: this.#app.api.duties, queues: cluster.queues }, 'mail')
  }

  /** Adds jobs, plays the step while they run, and checks them. */
  async during(play: () => Promise<void>): Promise<void> {
    const [operator, { sim }] = [this.#operator, this.#operator]
    this.#startWork()
    const startMs = sim.time.nowMs
    const jobs = Array.from({ length: jobsPerStep }, (_, at) => {
      const position = ++this.#lastPosition
      return { id: `mail${position}`, data: position, group: groups[at % groups.length], attemptsMax: 10 }
    })
    // Each draft is queued ahead of its group's jobs, and runs until it is aborted.
    const [dropped, edited] = groups.map((group) => ({
      id: `draft${this.#lastPosition}${group}`,
      data: draft,
      group,
      attemptsMax: 10,
    }))
    const untilDone = (call: () => Promise<unknown>) => operator.until(() => call().then(() => undefined, String))
    await untilDone(() => this.#queue.addMany([dropped!, edited!, ...jobs]))
    await pause(sim.time.clock, 200)
    await untilDone(() => this.#queue.cancel(dropped!.id))
    await untilDone(() =>
      this.#queue.add(this.#lastPosition, { id: edited!.id, group: edited!.group, attemptsMax: 10, replace: true }),
    )
    await this.#promote(untilDone)
    await play()
    await operator.until(() => this.#findUnfinishedJobs().catch(String))
    for (const { id } of [...jobs, edited!])
      if ((await this.#queue.get(id))?.state !== 'completed' && !sim.checker.journal.excuse('lost job', { startMs }))
        sim.checker.breaks('data', `the acknowledged job ${id} is lost`)
  }

  stop(): Promise<void> {
    return this.#app.stop()
  }

  /** Checks that a delayed job can be promoted. The delay is short, because a restore may make the job delayed again. */
  async #promote(untilDone: (call: () => Promise<unknown>) => Promise<unknown>): Promise<void> {
    const { sim } = this.#operator
    const id = `reminder${this.#lastPosition}`
    await untilDone(async () => {
      await this.#queue.add(this.#lastPosition, { id, delayMs: 20_000, attemptsMax: 10 })
      await this.#queue.promote(id)
      const job = await this.#queue.get(id)
      if (job?.state === 'delayed' && job.attempts === 0) sim.checker.breaks('data', `the promoted job ${id} is still delayed`)
    })
  }

  async #findUnfinishedJobs(): Promise<string | undefined> {
    const { sim, terminal } = this.#operator
    const { counts } = await this.#queue.status()
    if (counts.waiting + counts.delayed + counts.blocked + counts.active > 0) return `jobs are left: ${JSON.stringify(counts)}`
    const sent = Number((await terminal.cluster.kv.getText('mail/sent')) ?? 0)
    if (sent !== counts.completed)
      sim.checker.breaks('data', `${counts.completed} jobs are completed, and the counter is ${sent}`)
    return undefined
  }

  #startWork(): void {
    if (this.#isWorking) return
    this.#isWorking = true
    const { sim, spareKeys } = this.#operator
    // Each restore of the cluster uses up one spare key, so a shorter list shows that one has happened.
    const restoresLeft = spareKeys.length
    this.#queue.work(
      async ({ id, data: position, group, signal, commit }) => {
        if (position === draft) return await pause(sim.time.clock, 3_600_000, signal)
        const [last, own] = [this.#running.get(group), { position, signal, isOver: false }]
        // After a restore, the jobs of the backup run again.
        if (last !== undefined && spareKeys.length === restoresLeft) {
          if (!last.isOver && !last.signal.aborted) sim.checker.breaks('data', `the job ${id} began beside another of its group`)
          if (position < last.position) sim.checker.breaks('data', `the job ${id} began after a later job of its group`)
        }
        this.#running.set(group, own)
        await pause(sim.time.clock, jobMs, signal)
        own.isOver = true
        commit([], [{ key: 'mail/sent', increment: 1 }])
      },
      { concurrency: 4 },
    )
  }
}

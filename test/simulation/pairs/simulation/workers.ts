/**
 * Runs a real queue worker for each healthy simulated container of the service in a pairwise test. A job keeps its worker busy
 * until the test removes it from `held`.
 */
import { isDeepStrictEqual } from 'node:util'
import { Coordinator } from '../../../../lib/features/coordination/coordinator.js'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { receivedValues, sentValues } from '../../../support/app-values.js'
import type { Container } from '../../drill/simulated/engine.js'
import { names } from './shapes.js'
import type { PairSimulation } from './simulation.js'

export class Workers {
  /** The job that each container runs. */
  readonly busy = new Map<Container, { readonly job: string; readonly sinceMs: number }>()
  /** When each container's last job ended. */
  readonly idleSinceMs = new Map<Container, number>()
  /** The jobs that may not end yet. */
  readonly held = new Set<string>()
  /** The acknowledged jobs that no worker has finished. */
  readonly owed = new Set<string>()
  readonly #sim: PairSimulation
  readonly #stops = new Map<Container, () => Promise<void>>()

  constructor(sim: PairSimulation) {
    this.#sim = sim
  }

  /** Starts and stops the workers with their containers. */
  follow(): void {
    if (!this.#sim.setting.needs.has('workers')) return
    for (const each of this.#sim.running()) if (each.state === 'healthy' && !this.#stops.has(each)) this.#start(each)
    for (const [container, stop] of this.#stops) {
      if (container.state === 'healthy') continue
      this.#stops.delete(container)
      void stop()
    }
  }

  async add(jobs: readonly string[]): Promise<void> {
    for (const job of jobs) this.held.add(job)
    await this.#connect({}).queue.addMany(jobs.map((id) => ({ id, data: sentValues, delayMs: -1, attemptsMax: 10 })))
    for (const job of jobs) this.owed.add(job)
  }

  #start(container: Container): void {
    const sim = this.#sim
    const { app, queue } = this.#connect({ task: container.task })
    const worker = queue.work(async ({ id: job, data, signal }) => {
      // Every job carries `sentValues`, which must be decoded as `receivedValues`. `checker.finds` fails the test case.
      if (!isDeepStrictEqual(data, receivedValues)) sim.checker.finds({ promise: 'data', text: `the data of ${job} has changed` })
      sim.record(`slot ${container.slot} begins ${job}`)
      this.busy.set(container, { job, sinceMs: sim.time.nowMs })
      await sim.within(Number.POSITIVE_INFINITY, () => signal.aborted || !this.held.has(job))
      sim.record(`slot ${container.slot} ends ${job}`)
      this.busy.delete(container)
      this.idleSinceMs.set(container, sim.time.nowMs)
      if (!signal.aborted) this.owed.delete(job)
    })
    this.#stops.set(container, async () => {
      // Check that a scale-down has not stopped this worker in the middle of a job while keeping an idle one.
      void sim.checker.serving.workerStops(container)
      await worker.stop({ timeoutMs: 0 })
      await app.stop()
    })
  }

  /**
   * Connects like an app process, optionally from inside a task. The `Coordinator` maintains the lease under which a worker holds
   * its jobs.
   */
  #connect(location: { readonly task?: string }) {
    const [{ caller, cluster }, { clock, random }] = [this.#sim.terminal, this.#sim.time]
    const node = `app${this.#sim.serial()}`
    const app = new Coordinator({ caller, clock, random, logger: { warn: () => undefined }, self: () => ({ node }), ...location })
    return { app, queue: createQueue({ duties: app.api.duties, queues: cluster.queues }, names.queue) }
  }
}

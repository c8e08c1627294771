/** A worker's time under one lease. One exchange is in flight at a time: it reports the ended attempts and takes the next jobs. */
import { whenAborted } from '../base/abort.js'
import { deferred } from '../base/deferred.js'
import { messageOf, SkeinError } from '../base/errors.js'
import { makeId } from '../base/ids.js'
import type { Params } from '../contract/control.js'
import type { TakenJob } from '../contract/queues.js'
import type { HeldLease } from '../coordination/held-lease.js'
import type { HolderWorld } from '../coordination/world.js'
import { jobsPerCommand } from '../model/queue.js'
import { Attempt, type AttemptWorld, type Ending } from './attempt.js'
import { fitting, soon } from './batch.js'
import { type Weight, weightOfKeys } from './input.js'

interface Report extends Weight {
  readonly end: Params<'queues.exchange'>['ends'][number]
}

export class Shift {
  readonly id: string
  readonly #world: AttemptWorld & Pick<HolderWorld, 'random'>
  readonly #lease: HeldLease
  readonly #concurrency: number
  readonly #running = new Set<Attempt>()
  readonly #reports: Report[] = []
  readonly #done = deferred()
  readonly #unlisten: () => void
  #turns = 0
  #isWoken = false
  #isExchanging = false
  #isClosing = false

  constructor(world: AttemptWorld & Pick<HolderWorld, 'random'>, lease: HeldLease, concurrency: number) {
    this.id = makeId(world.random)
    this.#world = world
    this.#lease = lease
    this.#concurrency = concurrency
    this.#unlisten = lease.signal.aborted ? () => undefined : whenAborted(lease.signal, () => this.abort(lease.signal.reason))
  }

  /** The leader has a job for this worker. */
  wake(): void {
    this.#isWoken = true
    this.#exchangeSoon()
  }

  /** Takes no more jobs. Resolves when every attempt has ended, and is reported or has lost its lease. */
  close(): Promise<void> {
    this.#isClosing = true
    this.#exchangeSoon()
    return this.#done.promise
  }

  abort(reason: unknown): void {
    for (const attempt of this.#running) attempt.abort(reason)
  }

  #exchangeSoon(): void {
    if (this.#isExchanging) return
    this.#isExchanging = true
    soon(() => void this.#exchange())
  }

  async #exchange(): Promise<void> {
    if (!this.#lease.isLive()) this.#reports.length = 0
    const ends = this.#reports.splice(0, fitting(this.#reports)).map(({ end }) => end)
    const free = this.#isClosing || this.#lease.signal.aborted ? 0 : this.#concurrency - this.#running.size - this.#reports.length
    if (ends.length === 0 && !(this.#isWoken && free > 0)) {
      this.#isExchanging = false
      if (!this.#isClosing || this.#running.size > 0) return
      this.#unlisten()
      return this.#done.resolve()
    }
    const take = Math.min(free, jobsPerCommand)
    this.#isWoken = false
    const [{ queue }, turn] = [this.#world, `${this.id}.${this.#turns++}`]
    try {
      const jobs = await this.#lease.call('queues.exchange', { queue, lease: this.#lease.id, worker: this.id, turn, ends, take })
      // The leader wakes only a worker whose last exchange left a slot empty.
      this.#isWoken ||= jobs.length === take && take < free
      for (const job of jobs) this.#start(job, turn)
    } catch (error) {
      // Renewals would keep the unreported jobs for ever.
      const words = `the lease is lost: the report of queue ${queue} was refused: ${messageOf(error)}`
      void this.#lease.close(new SkeinError('ERR_SKEIN_LEASE_LOST', words, { leaseMs: 0 }, { cause: error }))
    }
    soon(() => void this.#exchange())
  }

  #start(job: TakenJob, turn: string): void {
    const report = (ending: Ending): void => {
      const [id, { items, bytes }] = [job[0], weightOfKeys(ending.keys)]
      const own = 3 * (id.length + (ending.error?.length ?? 0)) + (ending.result?.length ?? 0)
      this.#reports.push({ end: { id, turn, ...ending }, items: items + 1, bytes: bytes + own })
    }
    // An earlier handler of this exchange may have blocked the event loop beyond the lease.
    if (this.#isClosing || !this.#lease.isLive()) {
      report({ outcome: 'unstarted' })
      return
    }
    const attempt = new Attempt(this.#world, job, this.#lease, (ending) => {
      this.#running.delete(attempt)
      report(ending)
      this.#exchangeSoon()
    })
    this.#running.add(attempt)
    void attempt.run()
  }
}

/** The survey's operations on job queues. Handlers do nothing but check their job. */
import assert from 'node:assert/strict'
import type { Message, SurveyQueue, WorkerSettings } from './library.js'
import { Arrivals, Caller, type Context, type Load, type Operation } from './load.js'

const coldJobsPerRound = 2_000
const backlogBytesMax = 16 * 1024 * 1024

export const jobOperations = {
  'job stream, cold': {
    open: (context) => stream(context, coldJobsPerRound),
    inFlight: () => [64],
    hasPayload: false,
    isCold: true,
  },
  'job, concurrency 1': { open: (context) => addAndStart(context, 1) },
  'job, concurrency 10': { open: (context) => addAndStart(context, 10) },
  'job delayed by 10 ms': { open: (context) => addAndStart(context, 10, 10) },
  'job result': { open: result },
  'bulk add': { open: bulkAdd, inFlight: (chosen) => chosen.map((count) => Math.min(count, 8)) },
  'job stream': { open: (context) => stream(context) },
  backlog: { open: (context) => backlog(context, { concurrency: 1 }), inFlight: () => [1] },
  'backlog with prefetch': { open: (context) => backlog(context, { concurrency: 1, prefetch: 32 }), inFlight: () => [1] },
} satisfies Record<string, Operation>

/** A queue with a worker, which checks that every job runs once, with its data, and is stored as completed. */
class WorkedQueue {
  readonly queue: SurveyQueue
  readonly #handled = new Set<number>()
  #runs = 0
  #awaited: { readonly count: number; readonly reached: () => void } | undefined

  constructor({ library, name, text }: Context, settings: WorkerSettings, started?: (serial: number) => void) {
    this.queue = library.queue(name)
    this.queue.work((data) => {
      this.#runs++
      if (data.text === text) this.#handled.add(data.serial)
      if (this.#runs === this.#awaited?.count) this.#awaited.reached()
      return started?.(data.serial)
    }, settings)
  }

  /** Resolves when the first `count` jobs are completed. */
  async settle(count: number): Promise<void> {
    if (this.#runs < count) await new Promise<void>((reached) => (this.#awaited = { count, reached }))
    while ((await this.queue.unfinished()) > 0);
    assert.deepEqual({ runs: this.#runs, intact: this.#handled.size }, { runs: count, intact: count })
  }
}

/** Times `caller`, which adds one job in each call, until its last job is completed. */
function untilCompleted(worked: WorkedQueue, caller: Caller, countMax?: number): Load {
  const settle = () => worked.settle(caller.count)
  return {
    time: (round) =>
      caller.time(countMax === undefined ? round : { ...round, forMs: Number.POSITIVE_INFINITY }, settle, countMax),
    close: () => worked.queue.close(),
  }
}

/** Each producer waits until its job's handler has started. */
function addAndStart(context: Context, concurrency: number, delayMs?: number): Load {
  const [{ text }, arrivals] = [context, new Arrivals()]
  const worked = new WorkedQueue(context, { concurrency }, (serial) => arrivals.note(serial))
  return untilCompleted(
    worked,
    new Caller((serial) => Promise.all([arrivals.of(serial), worked.queue.add({ serial, text }, delayMs)])),
  )
}

/** Each producer waits only for its add. */
function stream(context: Context, jobsPerRound?: number): Load {
  const [{ text }, worked] = [context, new WorkedQueue(context, { concurrency: 64 })]
  return untilCompleted(worked, new Caller((serial) => worked.queue.add({ serial, text })), jobsPerRound)
}

function result(context: Context): Load {
  const [{ text }, worked] = [context, new WorkedQueue(context, { concurrency: 10 }, (serial) => serial)]
  return untilCompleted(worked, new Caller(async (serial) => assert.equal(await worked.queue.result({ serial, text }), serial)))
}

/** Counts jobs, not calls. */
function bulkAdd({ library, name, text }: Context): Load {
  const [queue, length] = [library.queue(name), text.length > 1_000 ? 4 : 100]
  const caller = new Caller((serial) => queue.addMany(Array.from({ length }, () => ({ serial, text }))))
  return {
    async time(round) {
      const { count, timeMs } = await caller.time(round)
      assert.equal(await queue.unfinished(), count * length)
      await queue.removeWaiting()
      return { count: count * length, timeMs }
    },
    close: () => queue.close(),
  }
}

/** Fills a paused queue, and times it from its resumption. The previous round's rate sets the number of jobs. */
function backlog(context: Context, settings: WorkerSettings): Load {
  const [{ text }, worked] = [context, new WorkedQueue(context, settings)]
  let [added, jobsPerMs] = [0, 0.5]
  return {
    async time({ forMs }) {
      const count = Math.ceil(Math.min(jobsPerMs * forMs, backlogBytesMax / text.length))
      await worked.queue.pause()
      await worked.queue.addMany(Array.from({ length: count }, (): Message => ({ serial: added++, text })))
      const beganMs = performance.now()
      await worked.queue.resume()
      await worked.settle(added)
      const timeMs = performance.now() - beganMs
      jobsPerMs = count / timeMs
      return { count, timeMs }
    },
    close: () => worked.queue.close(),
  }
}

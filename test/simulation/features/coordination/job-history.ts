// A workload that adds and runs jobs and records that, and the checker of the record. Simulated and real processes share both.
import { pause } from '../../../../lib/base/pause.js'
import type { Queue, WorkOptions } from '../../../../lib/features/queues/index.js'
import { type Recorder, workInSteps } from './history.js'

export interface JobHistoryEvent {
  /** `added`: the cluster acknowledged the job. `act`: a handler saw that its signal had not aborted. */
  readonly type: 'added' | 'act'
  readonly job: string
  /** The job's group, or else its id. */
  readonly line: string
  /** The job's position in that line. */
  readonly position: number
  readonly attempt: number
  /** Names one call of a handler. */
  readonly run: string
  /** On a clock that all processes share. */
  readonly atMs: number
}

/** What the cluster holds once the queue has run empty. */
export interface FinalJobCounts {
  /** The counters that were committed with adds and completions, by key. */
  readonly counters: Readonly<Record<string, number>>
  readonly completed: readonly string[]
}

export interface JobRecorder extends Omit<Recorder, 'record'> {
  /** Differs for every start of a process. */
  readonly self: string
  record(event: JobHistoryEvent): void
}

export const counterPrefix = 'count/'
const increment = (name: string) => ({ key: counterPrefix + name, increment: 1 })

/** Works until the process ends, and adds jobs until `stopped` aborts. Some jobs wait, fail, or run out of time. */
export async function runJobs(queue: Queue<number>, recorder: JobRecorder, options?: WorkOptions<number>): Promise<void> {
  const { self, clock, leaseMs, stopped, nowMs, record } = recorder
  let runs = 0
  queue.work(
    async ({ id: job, data: position, group, attempt, signal, commit }) => {
      const run = `${self}#${runs++}`
      // Staged first, so that every attempt that does not complete has writes to drop.
      commit([], [increment('completed'), increment(`job/${job}`)])
      const steps = attempt === 1 && position % 11 === 10 ? Number.POSITIVE_INFINITY : 4
      await workInSteps(recorder, signal, steps, (atMs) =>
        record({ type: 'act', job, line: group ?? job, position, attempt, run, atMs }),
      )
      if (attempt === 1 && position % 5 === 4) throw new Error('the first attempt fails')
    },
    { concurrency: 3, leaseMs, stopMs: 200, ...options },
  )
  for (let position = 0; !stopped.aborted; position++) {
    const [id, group] = [`${self}.${position}`, position % 3 === 0 ? undefined : `${self}/${position % 2}`]
    const policy = {
      attemptsMax: 100,
      backoffMs: 100,
      timeoutMs: 1_000,
      delayMs: position % 7 === 6 ? 700 : 0,
      priority: position % 4,
    }
    const add = () => queue.add(position, { id, group, ...policy, writes: [increment('added')], deadlineMs: 2_000 })
    // A group's next job may be added only after this one, so an add whose outcome is unknown is retried.
    while (!stopped.aborted && (await add().catch(() => undefined)) === undefined) await pause(clock, 100, stopped)
    if (!stopped.aborted) record({ type: 'added', job: id, line: group ?? id, position, attempt: 0, run: self, atMs: nowMs() })
    await pause(clock, 500, stopped)
  }
}

/** Describes every violated guarantee: a lost job, a wrong order in a group, two workers on one job, or a wrong counter. */
export function jobViolations(history: readonly JobHistoryEvent[], { counters, completed }: FinalJobCounts): string[] {
  const found: string[] = []
  const newest = new Map<string, JobHistoryEvent>()
  const [done, ran] = [new Set(completed), new Set<string>()]
  for (const event of [...history].sort((a, b) => a.atMs - b.atMs)) {
    const { type, job, line, position, attempt, run, atMs } = event
    if (type === 'added' && !done.has(job)) found.push(`${job} was acknowledged, and is lost`)
    if (type === 'added') continue
    const last = newest.get(line) ?? event
    ran.add(job)
    if (position < last.position) found.push(`${job} ran at ${atMs}, after ${last.job} of its group`)
    else if (position === last.position && run !== last.run && attempt <= last.attempt)
      found.push(`${job} had two workers at ${atMs}: attempt ${attempt} in ${run}, and ${last.attempt} in ${last.run}`)
    else newest.set(line, event)
  }
  for (const job of completed) {
    if (!ran.has(job)) found.push(`${job} is completed, and never ran`)
    if (counters[`job/${job}`] !== 1) found.push(`${job} committed ${counters[`job/${job}`] ?? 0} times`)
  }
  for (const name of ['added', 'completed'])
    if (counters[name] !== completed.length) found.push(`the counter ${name} is ${counters[name]}, not ${completed.length}`)
  return found
}

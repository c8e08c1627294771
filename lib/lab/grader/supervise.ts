import { Worker } from 'node:worker_threads'
import { progressSlots, type StageJob, type StageJobUpdate } from './job.js'
import { graderLimits } from './limits.js'
import { failedWith, type GradedProperty, type StageResult, seedsDefault } from './report.js'
import { showError } from './show.js'
import { studentActivities } from './student-raft.js'

const pollMs = 25

/**
 * Grades one stage of a student's Raft in a worker thread, and enforces the time and memory limits from this thread. The worker
 * records its current call in shared memory, so that a hang can be located. This thread is never blocked, so it also notices when
 * `skein lab check` has exited.
 */
export function supervise(program: URL, job: StageJob): Promise<StageResult> {
  const progress = new Int32Array(new SharedArrayBuffer(16))
  const resourceLimits = { maxOldGenerationSizeMb: graderLimits.heapMb }
  const worker = new Worker(program, { workerData: { job, progress }, resourceLimits })
  const stageCpuMs = graderLimits.stageCpuMs * Math.max(1, job.seeds.count / seedsDefault)
  return new Promise((resolve) => {
    let unshrunk: StageResult | undefined
    const fail = (property: GradedProperty, describe: (location: string) => string): void => {
      const [seed, server, activity] = [progressSlots.seed, progressSlots.server, progressSlots.activity].map(
        (at) => progress[at],
      )
      const location = `${studentActivities[activity ?? 0]}${server ? ` on S${server}` : ''}`
      resolve(unshrunk ?? failedWith(job.stage, { property, message: describe(location) }, seed || null))
    }
    const outOfMemory = (megabytes: number): void =>
      fail('memory', (location) => `more than ${megabytes} MB are in use, in ${location}`)
    worker.on('message', ({ result, isFinal }: StageJobUpdate) => {
      if (isFinal) resolve(result)
      else unshrunk = result
    })
    worker.on('error', (error: Error & { code?: string }) => {
      if (error?.code === 'ERR_WORKER_OUT_OF_MEMORY') outOfMemory(graderLimits.heapMb)
      else fail('error', (location) => `an error was not caught after ${location}: ${showError(error, job.path)}`)
    })
    worker.on('exit', () =>
      fail('exit', (location) => `the program has ended, or waits for something that never comes, in ${location}`),
    )

    // Count polls instead of wall-clock time, so that a busy or suspended machine does not fail a correct submission.
    let call = { number: 0, cpuMs: 0, polls: 0 }
    setInterval(() => {
      const { user, system } = process.cpuUsage()
      const cpuMs = (user + system) / 1_000
      const number = Atomics.load(progress, progressSlots.calls)
      call = number === call.number && number > 0 ? { ...call, polls: call.polls + 1 } : { number, cpuMs, polls: 0 }
      if (process.memoryUsage.rss() > graderLimits.processMb * 2 ** 20) outOfMemory(graderLimits.processMb)
      else if (cpuMs - call.cpuMs > graderLimits.callCpuMs || call.polls * pollMs > graderLimits.callWaitMs) {
        // Garbage collection of a nearly full heap is so slow that the time limit is reached first.
        if (process.memoryUsage.rss() > graderLimits.heapMb * 2 ** 20) outOfMemory(graderLimits.heapMb)
        else
          fail(
            'time',
            (location) => `${location} has not returned within ${graderLimits.callCpuMs / 1_000} s. Is there an endless loop?`,
          )
      } else if (cpuMs > stageCpuMs) fail('time', () => `the stage has used more than ${stageCpuMs / 1_000} s of processor time`)
    }, pollMs)
  })
}

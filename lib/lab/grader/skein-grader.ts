/**
 * The child process that grades one stage of a student's Raft. `grade` forks it with the job as its argument. Its main thread
 * supervises a worker thread, which loads this same file and runs the student's code.
 */
import { isMainThread, parentPort, workerData } from 'node:worker_threads'
import { killProcessGroup } from './end-group.js'
import type { StageJob } from './job.js'
import { runStudent } from './student-thread.js'
import { supervise } from './supervise.js'

if (isMainThread) {
  const end = (): void => killProcessGroup(process.pid)
  process.on('disconnect', end)
  if (!process.connected) end()
  process.send?.(await supervise(new URL(import.meta.url), JSON.parse(process.argv[2] as string) as StageJob), end)
} else {
  const { job, progress } = workerData as { job: StageJob; progress: Int32Array }
  await runStudent(job, progress, (update) => parentPort?.postMessage(update))
}

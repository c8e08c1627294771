/** The process of one stage. `grade` starts it with the job as its argument, and it starts itself again as the student's thread. */
import { isMainThread, parentPort, workerData } from 'node:worker_threads'
import { endGroup } from './end-group.js'
import type { StageJob } from './job.js'
import { runStudent } from './student-thread.js'
import { supervise } from './supervise.js'

if (isMainThread) {
  const end = (): void => endGroup(process.pid)
  process.on('disconnect', end)
  if (!process.connected) end()
  process.send?.(await supervise(new URL(import.meta.url), JSON.parse(process.argv[2] as string) as StageJob), end)
} else {
  const { job, progress } = workerData as { job: StageJob; progress: Int32Array }
  await runStudent(job, progress, (update) => parentPort?.postMessage(update))
}

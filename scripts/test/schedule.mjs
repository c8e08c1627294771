// Runs jobs beside each other, so that no processor idles and no cluster in real time starves.
import { idleMeter } from './processor-time.mjs'

const LOOK_EVERY_MS = 500
/** Jobs that wait now may all compute a moment later. A container may also have less idle time than it sees. */
const JOBS_PER_PROCESSOR_MAX = 3

/** The longest job comes first, so that no processor waits for it at the end. A job's `cost` is `{ wall, cpu }`, in seconds. */
export function inOrder(jobs) {
  return jobs.toSorted((one, other) => other.cost.wall - one.cost.wall)
}

/** Each processor always has a job. A further job needs half of its recorded share of a processor to be idle. */
export function mayBegin({ wall, cpu }, { running, processors, idle }) {
  if (running < processors) return true
  return running < processors * JOBS_PER_PROCESSOR_MAX && idle > Math.min(1, cpu / wall) / 2
}

/**
 * @param jobs `{ cost, run }`, in the order in which they begin. `run` resolves when the job is done, and never rejects.
 * @param signal Once it aborts no other job begins.
 */
export function runTogether(jobs, processors, signal) {
  const queue = [...jobs]
  const measureIdle = idleMeter()
  let running = 0
  return new Promise((resolve) => {
    const timer = setInterval(() => fill(measureIdle()), LOOK_EVERY_MS)
    function fill(idle) {
      if (!signal.aborted && queue.length > 0 && mayBegin(queue[0].cost, { running, processors, idle })) {
        void begin(queue.shift())
        fill(0) // the new job takes the idle time
      } else if (running === 0) {
        clearInterval(timer)
        resolve()
      }
    }
    async function begin(job) {
      running++
      await job.run()
      running--
      fill(0)
    }
    fill(0)
  })
}

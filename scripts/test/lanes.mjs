// Runs jobs beside each other so that no processor idles: several that mostly wait (for timers, processes, networks) beside one that computes.

/**
 * Jobs of each kind begin in the order given. The fewer jobs wait, the more compute, up to one for each processor.
 * @param jobs `{ kind: 'computes' | 'waits', lanes, run }`. A job counts as `lanes` jobs. `run` resolves when it is done and never rejects.
 * @param limits `{ processors, waitingMax }`
 * @param signal Once it aborts no other job begins.
 */
export function runInLanes(jobs, { processors, waitingMax }, signal) {
  const queues = { computes: [], waits: [] }
  for (const job of jobs) queues[job.kind].push(job)
  const running = { computes: 0, waits: 0 }
  const room = {
    computes: () => running.computes < Math.max(1, Math.round(processors * (1 - running.waits / waitingMax))),
    waits: () => running.waits < waitingMax,
  }
  return new Promise((resolve) => {
    const fill = () => {
      for (const kind of ['waits', 'computes']) {
        while (!signal.aborted && queues[kind].length > 0 && room[kind]()) void begin(queues[kind].shift())
      }
      if (running.computes + running.waits === 0) resolve()
    }
    const begin = async ({ kind, lanes, run }) => {
      running[kind] += lanes
      await run()
      running[kind] -= lanes
      fill()
    }
    fill()
  })
}

// Runs jobs beside each other so that no processor idles: those that mostly wait (for timers, processes, networks) beside one that computes.
import { cpus } from 'node:os'

/** While this share of the processors idles, one more waiting job starts at each sample. With less, bursts disturb timed tests. */
const idleShareMin = 0.25
const sampleMs = 2_000

/**
 * Jobs of each kind begin in the order given. While some of both kinds are left, one processor is kept for those that wait,
 * and as many of these run as there are processors; then the rest runs, one for each processor.
 * While processors still idle, up to twice as many waiting jobs run.
 * @param jobs `{ kind: 'computes' | 'waits', run }`, where `run` resolves when the job is done and never rejects
 * @param signal Once it aborts no other job begins.
 */
export async function runInLanes(jobs, processors, signal) {
  const queues = { computes: [], waits: [] }
  for (const job of jobs) queues[job.kind].push(job)
  const running = { computes: 0, waits: 0 }
  const room = {
    computes: () => running.computes < Math.max(1, running.waits > 0 ? processors - 1 : processors),
    waits: () => running.waits < processors,
  }
  const idleShare = idleMeter()
  let sampler
  await new Promise((resolve) => {
    const fill = () => {
      for (const kind of ['waits', 'computes']) {
        while (!signal.aborted && queues[kind].length > 0 && room[kind]()) void begin(queues[kind].shift())
      }
      if (running.computes + running.waits === 0) resolve()
    }
    const begin = async ({ kind, run }) => {
      running[kind]++
      await run()
      running[kind]--
      fill()
    }
    sampler = setInterval(() => {
      const hasRoom = idleShare() > idleShareMin && running.waits < 2 * processors
      if (hasRoom && !signal.aborted && queues.waits.length > 0) void begin(queues.waits.shift())
    }, sampleMs)
    fill()
  })
  clearInterval(sampler)
}

/** Returns a function that gives the processors' idle share since its last call. */
function idleMeter() {
  const sample = () => ({ idleMs: cpus().reduce((sum, { times }) => sum + times.idle, 0), atMs: performance.now() })
  let last = sample()
  return () => {
    const before = last
    last = sample()
    return (last.idleMs - before.idleMs) / (last.atMs - before.atMs) / cpus().length
  }
}

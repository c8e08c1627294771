/** The loads on a job queue. */
import type { Queue } from '../../lib/features/queues/index.js'

export const inFlight = 64
export const sample = { to: 'user@example.com', subject: 'Welcome to the shop', template: 'welcome', user: 4_711 }

export interface QueueTarget {
  add(): Promise<unknown>
  /** Resolves when every job that was handled is also stored as completed. */
  settled(): Promise<unknown>
  /** Called for each job. */
  handle: () => unknown
}

/** Starts a worker. */
export function targetOf(queue: Queue<unknown>): QueueTarget {
  const own: QueueTarget = {
    add: () => queue.add(sample),
    handle: () => undefined,
    async settled() {
      while ((await queue.status()).counts.active > 0);
    },
  }
  queue.work(() => void own.handle(), { concurrency: inFlight })
  return own
}

/** Each of 64 producers waits for its answer before it adds again. The time ends when the last job is completed. */
export async function jobsPerSecond(target: QueueTarget, count: number): Promise<number> {
  const [handled, beganMs] = [Promise.withResolvers<void>(), performance.now()]
  let [toAdd, toHandle] = [count, count]
  target.handle = () => --toHandle === 0 && handled.resolve()
  const producer = async (): Promise<void> => {
    while (toAdd-- > 0) await target.add()
  }
  await Promise.all([...Array.from({ length: inFlight }, producer), handled.promise])
  await target.settled()
  return (count * 1_000) / (performance.now() - beganMs)
}

/** Comparable between the processes of one host. */
export function hostMs(): number {
  return Number(process.hrtime.bigint() / 1_000n) / 1_000
}

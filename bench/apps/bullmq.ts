/** BullMQ on one Redis that syncs every write. */
import { createRequire } from 'node:module'
import { setImmediate } from 'node:timers/promises'
import { inFlight, type QueueTarget, sample } from './queue-loads.js'
import { startRedis } from './redis.js'

/** The parts that are used. The package's own declarations would slow down every type check. */
interface BullMq {
  Queue: new (
    name: string,
    o: object,
  ) => { add(name: string, data: object): Promise<unknown>; getActiveCount(): Promise<number>; close(): Promise<void> }
  Worker: new (name: string, handler: () => Promise<void>, o: object) => { close(): Promise<void> }
}

export async function startBullMq(): Promise<QueueTarget & AsyncDisposable> {
  const require = createRequire(import.meta.url)
  const { Queue, Worker }: BullMq = require('bullmq')
  const redis = await startRedis({ appendonly: 'yes', appendfsync: 'always' })
  const { connection } = redis
  const queue = new Queue('bench', { connection })
  // It keeps as many completed jobs as skein does.
  const options = { connection, concurrency: inFlight, removeOnComplete: { count: 10_000 } }
  const worker = new Worker('bench', async () => void target.handle(), options)
  const target: QueueTarget & AsyncDisposable = {
    add: () => queue.add('mail', sample),
    handle: () => undefined,
    async settled() {
      while ((await queue.getActiveCount()) > 0) await setImmediate()
    },
    async [Symbol.asyncDispose]() {
      await Promise.all([worker.close(), queue.close()])
      await redis[Symbol.asyncDispose]()
    },
  }
  return target
}

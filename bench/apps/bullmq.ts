/** BullMQ on one Redis that syncs every write. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setImmediate } from 'node:timers/promises'
import { freePorts } from '../../test/support/ports.js'
import { inFlight, type QueueTarget, sample } from './queue-loads.js'

/** The parts that are used. The package's own declarations would slow down every type check. */
interface BullMq {
  Queue: new (
    name: string,
    o: object,
  ) => { add(name: string, data: object): Promise<unknown>; getActiveCount(): Promise<number>; close(): Promise<void> }
  Worker: new (name: string, handler: () => Promise<void>, o: object) => { close(): Promise<void> }
}

export function hasRedis(): boolean {
  return spawnSync('redis-server', ['--version']).status === 0
}

export async function startBullMq(): Promise<QueueTarget & AsyncDisposable> {
  const require = createRequire(import.meta.url)
  const { Queue, Worker }: BullMq = require('bullmq')
  const [[port], dir] = [await freePorts(1), mkdtempSync(join(tmpdir(), 'skein-redis-'))]
  const settings = { bind: '127.0.0.1', port, dir, appendonly: 'yes', appendfsync: 'always', save: '' }
  const redis = spawn(
    'redis-server',
    Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]),
  )
  const closed = once(redis, 'close')
  for await (const line of createInterface({ input: redis.stdout })) if (line.includes('Ready to accept')) break
  redis.stdout.resume()
  if (redis.exitCode !== null) throw new Error('redis-server did not start')
  const connection = { host: '127.0.0.1', port }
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
      redis.kill('SIGKILL')
      await closed
      rmSync(dir, { recursive: true, force: true })
    },
  }
  return target
}

// A test app whose queue job blocks the event loop for `blockMs`, then sleeps for `waitMs`. With `listens`, the job honours its
// abort signal. The parent process calls `commands` over IPC, and reads a line from stdout for each job start.
import { writeSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { connect, createPeer } from '../../../../lib/index.js'
import { block } from '../../../support/block.js'

process.on('disconnect', () => process.exit())
const { url, ...options } = { ...JSON.parse(process.argv[2]!), logger: silentLogger }
const peer = url === undefined ? await createPeer(options) : undefined
const cluster = peer ?? (await connect(url, options))
const queue = createQueue<{ readonly blockMs?: number; readonly listens?: boolean; readonly waitMs?: number }>(cluster, 'reports')
const self = String(process.pid)

const commands = {
  status: () => peer?.status(),
  invite: (role: 'manager' | 'worker') => peer?.invite(role),
  work: () =>
    void queue.work(async ({ id, data: { blockMs = 0, listens, waitMs = 10 }, signal }) => {
      writeSync(1, `${JSON.stringify({ job: id, run: self })}\n`)
      block(blockMs)
      await sleep(waitMs, undefined, listens ? { signal } : {})
    }),
  add: (data: Parameters<typeof queue.add>[0]) => queue.add(data, { id: 'one', attemptsMax: 1, delayMs: 500 }).then(() => true),
  state: async () => (await queue.get('one').catch(() => undefined))?.state,
  write: () => cluster.kv.put('key', 'value').then(() => 'written', String),
  stop: () => cluster.stop(),
}
export type Commands = typeof commands

process.on('message', async ([name, argument]: [keyof Commands, never]) => process.send?.([await commands[name](argument)]))
process.send?.([self])

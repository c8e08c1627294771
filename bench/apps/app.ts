/** An HTTP server with an embedded peer, or without skein if its options are null. Uses the package as it is published. */
import { readdirSync } from 'node:fs'
import { createServer } from 'node:http'
import { setFlagsFromString, writeHeapSnapshot } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { Peer } from '../../lib/index.js'
import { block } from '../../test/support/block.js'
import { type PutLoad, putsPerSecond } from './loads.js'
import { hostMs, jobsPerSecond, type QueueTarget, targetOf } from './queue-loads.js'

process.on('disconnect', () => process.exit())
createServer((_request, response) => response.end('ok')).listen(0, '127.0.0.1')
const settings = JSON.parse(process.argv[2]!)
const { entry = new URL('../../npm/index.js', import.meta.url).href, ...options } = settings ?? {}
const peer: Peer = settings && (await (await import(entry)).createPeer(options))
const queues = (): Promise<typeof import('../../lib/entries/queue.js')> => import(new URL('queue.js', entry).href)

let target: QueueTarget | undefined
let held: AbortSignal | undefined
const jobTimesMs: number[] = []

const commands = {
  status: () => peer.status(),
  address: () => peer.address,
  invite: (role: 'manager' | 'worker') => peer.invite(role),
  put: () => peer.kv.put('key', 'value'),
  puts: (load: PutLoad) => putsPerSecond((key, value) => peer.kv.put(key, value), load),
  /** Each job's data is the time at which it was added. */
  async timeJobs(name: string) {
    const { createQueue } = await queues()
    createQueue<number>(peer, name).work(({ data }) => void jobTimesMs.push(hostMs() - data), { concurrency: 10 })
  },
  jobTimes: () => jobTimesMs.splice(0),
  async jobs(count: number) {
    target ??= targetOf((await queues()).createQueue(peer, 'bench'))
    return await jobsPerSecond(target, count)
  },
  /** Resolves with the time of the grant. */
  acquire: (name: string) => acquireUntilAbort(name).then(hostMs),
  async holdLock() {
    held = await acquireUntilAbort(peer.id)
  },
  hasLostLock: () => held?.aborted !== false,
  /** Each block is a job, and runs while the app holds a lock. Counts lost locks and repeated jobs. */
  async lossesInBlocks(blocks: number) {
    const queue = (await queues()).createQueue(peer, 'blocks')
    let [runs, lost] = [0, 0]
    queue.work(() => {
      runs++
      block(15_000)
    })
    for (let count = 0; count < blocks; count++) {
      await using lock = await peer.locks.acquire('blocks')
      await (await queue.add(count)).result()
      if (lock.signal.aborted) lost++
    }
    return lost + runs - blocks
  },
  pid: () => process.pid,
  heapSnapshot: (file: string) => writeHeapSnapshot(file),
  retained() {
    setFlagsFromString('--expose-gc')
    runInNewContext('gc(); gc()') // the second collection waits for the buffers that the first one frees
    const { heapUsed, external } = process.memoryUsage()
    return { heapMb: (heapUsed + external) / 1e6, descriptors: readdirSync('/proc/self/fd').length }
  },
  usage() {
    const { user, system } = process.cpuUsage()
    return { cpuMs: (user + system) / 1_000, megabytes: process.memoryUsage.rss() / 1e6 }
  },
}

export type Commands = typeof commands

process.on('message', ([name, argument]: [keyof Commands, never]) => {
  void Promise.resolve(commands[name](argument)).then((response) => process.send?.([response]))
})
process.send?.([''])

/** A lock that is never released would delay the peer's stop. */
async function acquireUntilAbort(name: string): Promise<AbortSignal> {
  const { signal, release } = await peer.locks.acquire(name)
  signal.addEventListener('abort', release)
  return signal
}

/** An HTTP server with an embedded peer, or without skein if its options are null. Uses the package as it is published. */
import { createServer } from 'node:http'
import type { Peer } from '../../lib/index.js'
import { lockTimesMs, type PutLoad, putsPerSecond } from './loads.js'
import { hostMs } from './queue-loads.js'

process.on('disconnect', () => process.exit())
createServer((_request, response) => response.end('ok')).listen(0, '127.0.0.1')
const options = JSON.parse(process.argv[2]!)
const published = new URL('../../npm/index.js', import.meta.url).href
const peer: Peer = options && (await (await import(published)).createPeer(options))

const jobTimesMs: number[] = []

const commands = {
  status: () => peer.status(),
  address: () => peer.address,
  invite: (role: 'manager' | 'worker') => peer.invite(role),
  locks: (count: number) => lockTimesMs(peer, count),
  puts: (load: PutLoad) => putsPerSecond((key, value) => peer.kv.put(key, value), load),
  /** Each job's data is the time at which it was added. */
  async timeJobs(name: string) {
    const { createQueue }: typeof import('../../lib/queue/index.js') = await import(new URL('queue.js', published).href)
    createQueue<number>(peer, name).work(({ data }) => void jobTimesMs.push(hostMs() - data), { concurrency: 10 })
  },
  jobTimes: () => jobTimesMs.splice(0),
  usage() {
    const { user, system } = process.cpuUsage()
    return { cpuMs: (user + system) / 1_000, megabytes: process.memoryUsage.rss() / 1e6 }
  },
}

export type Commands = typeof commands

process.on('message', ([name, argument]: [keyof Commands, never]) => {
  void Promise.resolve(commands[name](argument)).then((answer) => process.send?.([answer]))
})
process.send?.([''])

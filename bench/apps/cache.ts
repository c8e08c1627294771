/** The leader's memory when the cache overflows. */
import { randomBytes } from 'node:crypto'
import type { Client } from '../../lib/index.js'
import { AppProcesses } from '../../test/cluster/features/coordination/app-processes.js'
import { atMost, type Row } from '../report.js'
import type { Commands } from './app.js'

const published = (file: string) => import(new URL(`../../npm/${file}.js`, import.meta.url).href)
const program = new URL('./app.js', import.meta.url)
const [inFlight, value] = [64, randomBytes(1_000)]

export async function cacheMemoryRows(): Promise<readonly Row[]> {
  await using cluster = new AppProcesses<Commands>(program)
  await using client = await connectToLeader(cluster)
  const [leader, cache, { cacheBytes }] = [await cluster.leader(), await cacheOf(client), await client.caches.status()]
  await using lock = await client.locks.acquire('client')
  for (const app of cluster.apps) await app.call('holdLock')
  const [{ term }, before] = [await leader.call('status'), await leader.call('retained')]
  let written = 0
  await inParallel(async () => {
    while (written * value.length < 10 * cacheBytes) await cache.set(`key-${written++}`, value)
  })
  const addedBytes = ((await leader.call('retained')).heapMb - before.heapMb) * 1e6
  let lost = Number(lock.signal.aborted)
  for (const app of cluster.apps) lost += Number(await app.call('hasLostLock'))
  const times = Math.round((100 * addedBytes) / cacheBytes) / 100
  return [
    atMost("the leader's added heap and buffers after writing ten times cacheBytes", times, 1.5, '× cacheBytes'),
    atMost('elections during that load', (await leader.call('status')).term - term, 0, ''),
    atMost('lost locks during that load', lost, 0, ''),
  ]
}

async function connectToLeader(cluster: AppProcesses<Commands>): Promise<Client> {
  await cluster.startManagers()
  const leader = await cluster.leader()
  const url = (await leader.call('invite', 'worker')).replace(/@.*/, `@${await leader.call('address')}`)
  return await (await published('index')).connect(url)
}

async function cacheOf(client: Client) {
  const { createCache }: typeof import('../../lib/entries/cache.js') = await published('cache')
  return createCache(client, 'bench')
}

async function inParallel(loop: () => Promise<void>): Promise<void> {
  await Promise.all(Array.from({ length: inFlight }, loop))
}

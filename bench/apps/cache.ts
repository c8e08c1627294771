/** The cache compared with `kv` and with Redis, and the leader's memory when the cache overflows. */
import { randomBytes } from 'node:crypto'
import { createRequire } from 'node:module'
import type { Client } from '../../lib/index.js'
import { AppProcesses } from '../../test/cluster/features/coordination/app-processes.js'
import { atMost, informationalRow, median, type Row, skipped, timesRival } from '../report.js'
import type { Commands } from './app.js'
import { hasRedis, startRedis } from './redis.js'

type Operation = (key: string) => Promise<unknown>

interface Redis {
  getBuffer: Operation
  set(key: string, value: Uint8Array): Promise<unknown>
  disconnect(): void
}

const published = (file: string) => import(new URL(`../../npm/${file}.js`, import.meta.url).href)
const program = new URL('./app.js', import.meta.url)
const [inFlight, keyCount, value] = [64, 1_000, randomBytes(1_000)]

export async function cacheRateRows(runs: number): Promise<readonly Row[]> {
  await using cluster = new AppProcesses<Commands>(program)
  await using client = await connectToLeader(cluster)
  await using server = hasRedis() ? await startRedis({ appendonly: 'no' }) : undefined
  const redis: Redis | undefined = server && new (createRequire(import.meta.url)('ioredis').Redis)(server.connection)
  using _link = { [Symbol.dispose]: () => redis?.disconnect() }
  const cache = await cacheOf(client)
  const writes = await ratesOf(runs, {
    cache: (key) => cache.set(key, value),
    kv: (key) => client.kv.put(key, value),
    ...(redis && { redis: (key) => redis.set(key, value) }),
  })
  const reads = await ratesOf(runs, {
    cache: (key) => cache.get(key),
    kv: (key) => client.kv.get(key),
    ...(redis && { redis: (key) => redis.getBuffer(key) }),
  })
  const besideRedis = (what: string, { cache = 0, redis }: typeof reads): Row => {
    const metric = `cache ${what}/s, compared with ioredis on one Redis`
    return redis === undefined ? skipped(metric, '–', 'no redis-server') : informationalRow(metric, cache, redis, 'more')
  }
  return [
    timesRival('cache reads/s of 1 KB, 64 in flight, compared with kv.get', reads.cache ?? 0, reads.kv ?? null, 1, 'more'),
    timesRival('cache writes/s of 1 KB, 64 in flight, compared with kv.put', writes.cache ?? 0, writes.kv ?? null, 1.5, 'more'),
    besideRedis('reads', reads),
    besideRedis('writes', writes),
  ]
}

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
  const { createCache }: typeof import('../../lib/features/cache/index.js') = await published('cache')
  return createCache(client, 'bench')
}

/** Many short rounds let all sides meet the same changes in the machine's speed. The first round warms up, and is not counted. */
async function ratesOf(runs: number, sides: Record<string, Operation>): Promise<Record<string, number | undefined>> {
  const all = Object.entries(sides).map(([name, action]) => ({ name, action, rates: [] as number[] }))
  for (const { action } of all) await perSecond(action, 2_000)
  for (let round = 0; round < 6 * runs; round++)
    for (const { action, rates } of round % 2 === 0 ? all : all.toReversed()) rates.push(await perSecond(action, 400))
  return Object.fromEntries(all.map(({ name, rates }) => [name, Math.round(median(rates))]))
}

/** Counts only reads that hit and writes that store, and uses every key at least once. */
async function perSecond(action: Operation, forMs: number): Promise<number> {
  const beganMs = performance.now()
  let [begun, done] = [0, 0]
  await inParallel(async () => {
    while (begun < keyCount || performance.now() < beganMs + forMs) if (await action(`key-${begun++ % keyCount}`)) done++
  })
  return (done * 1_000) / (performance.now() - beganMs)
}

async function inParallel(loop: () => Promise<void>): Promise<void> {
  await Promise.all(Array.from({ length: inFlight }, loop))
}

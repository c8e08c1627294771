/** What an app gets from an embedded peer. Options: --only NAMES (see `parts`) --runs N --etcd PATH --format json. */
import { setTimeout } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { AppProcesses } from '../test/cluster/features/coordination/app-processes.js'
import type { Commands } from './apps/app.js'
import { cacheMemoryRows } from './apps/cache.js'
import { failoverRows } from './apps/failover.js'
import { fanInRows, flowRateRows } from './apps/flows.js'
import { type PutLoad, putsPerSecond } from './apps/loads.js'
import { queueBacklogRows, queueIdleRows, queueLatencyRows } from './apps/queues.js'
import { scheduleRows } from './apps/schedules.js'
import { takeoverRows } from './apps/takeover.js'
import { blockRows, jobRows, killRows, memoryRows } from './apps/thread.js'
import { EtcdCluster, etcdVersion } from './raft/etcd-cluster.js'
import { EtcdTarget } from './raft/etcd-target.js'
import { atMost, machine, median, print, type Row, readArguments, rowsOrFault, skipped, timesRival } from './report.js'

const text = { type: 'string' } as const
const { only, etcd = 'etcd', ...shared } = parseArgs({ options: { only: text, etcd: text, format: text, runs: text } }).values
const { format, runs } = readArguments(
  Object.entries(shared).flatMap(([name, value]) => [`--${name}`, value]),
  3,
)
const { connect }: typeof import('../lib/index.js') = await import(new URL('../npm/index.js', import.meta.url).href)
const program = new URL('./apps/app.js', import.meta.url)
const putBars = [
  { clients: 1, bar: 1 },
  { clients: 16, bar: 1.5 },
  { clients: 64, bar: 1.8 },
]
const rounded = (value: number): number => Math.round(value * 100) / 100

async function kvRows(): Promise<readonly Row[]> {
  if (etcdVersion(etcd) === undefined) return [skipped('kv puts/s', '≥ 1× rival', 'no etcd; install it or pass --etcd PATH')]
  await using cluster = new AppProcesses<Commands>(program)
  await cluster.startManagers()
  const leader = await cluster.leader()
  await using client = await connect((await leader.call('invite', 'worker')).replace(/@.*/, `@${await leader.call('address')}`))
  const rival = await EtcdCluster.start(etcd)
  try {
    const { host, port } = (await rival.leader()).address
    const target = await EtcdTarget.connect(host, port)
    const etcdPut = (key: string, value: Uint8Array) =>
      new Promise((resolve, reject) =>
        target.put(key, value, (ok) => (ok ? resolve(ok) : reject(new Error('etcd refused a put')))),
      )
    const sides = {
      embedded: (load: PutLoad) => leader.call('puts', load),
      remote: (load: PutLoad) => putsPerSecond((key, value) => client.kv.put(key, value), load),
      etcd: (load: PutLoad) => putsPerSecond(etcdPut, load),
    }
    // A side leaves snapshots and garbage collections to the next one, so the order alternates.
    const orders = [
      ['embedded', 'remote', 'etcd'],
      ['remote', 'embedded', 'etcd'],
    ] as const
    const round = async (load: PutLoad, number = 0) => {
      const rates = { embedded: 0, remote: 0, etcd: 0 }
      for (const side of orders[number % 2]!) rates[side] = await sides[side](load)
      return rates
    }
    // V8 compiles the hot code meanwhile. The code that runs once for each batch needs some ten thousand batches.
    await round({ clients: 64, forMs: 3_000 })
    await sides.remote({ clients: 1, forMs: 20_000 })
    await round({ clients: 1, forMs: 2_000 })
    const rows: Row[] = []
    for (const { clients, bar } of putBars) {
      const rounds: Awaited<ReturnType<typeof round>>[] = []
      // Many short rounds let all sides meet the same changes in the machine's speed.
      while (rounds.length < 8 * runs) rounds.push(await round({ clients, forMs: 400 }, rounds.length))
      const rate = (side: keyof typeof sides): number => Math.round(median(rounds.map((each) => each[side])))
      rows.push(
        timesRival(`kv puts/s, ${clients} clients in the leader's process`, rate('embedded'), rate('etcd'), 1, 'more'),
        timesRival(`kv puts/s, ${clients} clients over connect()`, rate('remote'), rate('etcd'), bar, 'more'),
      )
    }
    return rows
  } finally {
    await rival.stop()
  }
}

/** Ten and a hundred times the largest load of `kvRows`. Memory is compared once the history of changes is full. */
async function overloadRows(): Promise<readonly Row[]> {
  await using cluster = new AppProcesses<Commands>(program)
  await cluster.startManagers()
  const leader = await cluster.leader()
  await using client = await connect(await leader.call('invite', 'worker'))
  const { term } = await leader.call('status')
  const put = (key: string, value: Uint8Array) =>
    client.kv.put(key, value).catch((error) => error.code === 'ERR_SKEIN_BUSY' || Promise.reject(error))
  const megabytesAfter = async (clients: number): Promise<number> => {
    await putsPerSecond(put, { clients, forMs: 4_000 * runs })
    return (await leader.call('usage')).megabytes
  }
  const usual = await megabytesAfter(64)
  const rows: Row[] = []
  for (const clients of [640, 6_400])
    rows.push(
      atMost(`the leader's memory at ${clients} clients, beside 64`, rounded((await megabytesAfter(clients)) / usual), 2, '×'),
    )
  return [...rows, atMost('elections under those loads', (await leader.call('status')).term - term, 0, '')]
}

async function idleRows(): Promise<readonly Row[]> {
  await using cluster = new AppProcesses<Commands>(program)
  await cluster.startManagers()
  const [embedding, alone] = [await cluster.add('worker'), await cluster.fork(null)]
  const extra = async () => {
    const [ours, bare] = await Promise.all([embedding.call('usage'), alone.call('usage')])
    return { cpuMs: ours.cpuMs - bare.cpuMs, megabytes: ours.megabytes - bare.megabytes }
  }
  await setTimeout(19_000) // V8 collects the garbage of the start after 8 s, or after 16 s
  const [before, forMs] = [await extra(), 5_000 * runs]
  await setTimeout(forMs)
  const after = await extra()
  return [
    atMost('an idle worker beyond the app alone, % of a core', rounded((100 * (after.cpuMs - before.cpuMs)) / forMs), 0.5, '%'),
    atMost('an idle worker beyond the app alone, resident MB', rounded(after.megabytes), 40, 'MB'),
  ]
}

const parts = new Map(
  Object.entries({
    takeover: () => takeoverRows(runs),
    failover: () => failoverRows(runs, etcd),
    kv: kvRows,
    overload: overloadRows,
    idle: idleRows,
    'cache-memory': cacheMemoryRows,
    'queue-latency': () => queueLatencyRows(runs),
    'queue-backlog': () => queueBacklogRows(runs),
    'queue-flows': () => flowRateRows(runs),
    'queue-fan-in': () => fanInRows(runs),
    'queue-idle': () => queueIdleRows(runs),
    schedules: () => scheduleRows(runs),
    'thread-blocks': () => blockRows(runs),
    'thread-kill': () => killRows(runs),
    'thread-memory': memoryRows,
    'thread-jobs': () => jobRows(runs),
  }),
)
const named = (name: string) =>
  ['cache', 'queue', 'thread'].includes(name) ? [...parts.keys()].filter((each) => each.startsWith(`${name}-`)) : name
const chosen = only?.split(',').flatMap(named) ?? [...parts.keys()]
if (!chosen.every((name) => parts.has(name))) throw new Error(`--only ${only}: expected some of ${[...parts.keys()].join(',')}`)
const report = { machine: machine(), rows: [] as Row[] }
for (const name of chosen) report.rows.push(...(await rowsOrFault(name, parts.get(name)!)))
print(report, format, [
  'Three managers with directories and default timing. The rival is a three-member etcd, called over gRPC at its leader.',
  'Puts are measured warm. skein uses its public client, TLS and an encrypted log; etcd has a minimal client and no encryption.',
  'The rival of flows is BullMQ on one Redis with appendfsync always. One client process adds and works on either side.',
])
process.exitCode = report.rows.every(({ ok }) => ok !== false) ? 0 : 1

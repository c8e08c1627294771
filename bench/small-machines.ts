/**
 * Three managers and three etcd members: idle, and in a burst of writes with a sixteenth of a core each. Every run starts new
 * clusters. Needs root, etcd, and the cpu controller of cgroup v1. Options: --runs N --format json.
 */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { AppProcesses } from '../test/cluster/features/coordination/app-processes.js'
import type { Commands } from './apps/app.js'
import { EtcdCluster, etcdVersion } from './raft/etcd-cluster.js'
import { atMost, machine, median, print, type Row, readArguments, skipped, timesRival } from './report.js'

interface Side {
  readonly pids: readonly number[]
  put(key: string): Promise<unknown>
  term(): Promise<number>
}

const { format, runs } = readArguments(process.argv.slice(2), 3)
const { connect }: typeof import('../lib/index.js') = await import(new URL('../npm/index.js', import.meta.url).href)
const controller = '/sys/fs/cgroup/cpu'
/** The baseline of a shared CPU on Fly.io. */
const quota = { 'cpu.cfs_period_us': 80_000, 'cpu.cfs_quota_us': 5_000 }
const [settleMs, phaseMs] = [15_000, 20_000]

function cpuMsOf(pids: readonly number[]): number {
  const ticks = pids.flatMap((pid) => readFileSync(`/proc/${pid}/stat`, 'utf8').split(' ').slice(13, 15))
  return ticks.reduce((sum, each) => sum + 10 * Number(each), 0)
}

function throttle(pids: readonly number[]): Disposable {
  const parent = controller + /^\d+:cpu(?:,cpuacct)?:(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))![1]
  for (const pid of pids) {
    mkdirSync(`${parent}/skein-${pid}`)
    for (const [file, value] of Object.entries({ ...quota, 'cgroup.procs': pid }))
      writeFileSync(`${parent}/skein-${pid}/${file}`, String(value))
  }
  return {
    [Symbol.dispose]() {
      for (const pid of pids) {
        writeFileSync(`${parent}/cgroup.procs`, String(pid))
        rmdirSync(`${parent}/skein-${pid}`)
      }
    },
  }
}

async function write({ put }: Side, writers: number, pauseMs: number) {
  const [counts, endMs] = [{ puts: 0, failures: 0 }, performance.now() + phaseMs]
  const loops = Array.from({ length: writers }, async (_, writer) => {
    for (; performance.now() < endMs; await setTimeout(pauseMs))
      await put(`k${writer}`).then(
        () => counts.puts++,
        () => setTimeout(100, counts.failures++),
      )
  })
  await Promise.all(loops)
  return counts
}

async function measure(side: Side) {
  await setTimeout(settleMs)
  const beforeMs = cpuMsOf(side.pids)
  await setTimeout(phaseMs)
  const [idlePercent, term] = [(100 * (cpuMsOf(side.pids) - beforeMs)) / phaseMs, await side.term()]
  using _ = throttle(side.pids)
  await write(side, 1, 200)
  return { idlePercent, ...(await write(side, 64, 0)), elections: (await side.term()) - term }
}

async function measureSkein() {
  await using cluster = new AppProcesses<Commands>(new URL('./apps/app.js', import.meta.url))
  await cluster.startManagers()
  await using client = await connect(await cluster.apps[2]!.call('invite', 'manager'))
  return await measure({
    pids: await Promise.all(cluster.apps.map((app) => app.call('pid'))),
    put: (key) => client.kv.put(key, 'value'),
    term: async () => (await client.clusterStatus()).term,
  })
}

async function measureEtcd() {
  const cluster = await EtcdCluster.start('etcd')
  try {
    const { host, port } = (await cluster.leader()).address
    const post = async (path: string, body: object) => {
      const options = { method: 'POST', body: JSON.stringify(body), signal: AbortSignal.timeout(10_000) }
      const response = await fetch(`http://${host}:${port}/v3/${path}`, options)
      if (!response.ok) throw new Error(await response.text())
      return (await response.json()) as { readonly raftTerm?: string }
    }
    return await measure({
      pids: cluster.members.map(({ pid }) => pid),
      put: (key) => post('kv/put', { key: btoa(key), value: btoa('value') }),
      term: async () => Number((await post('maintenance/status', {})).raftTerm),
    })
  } finally {
    await cluster.stop()
  }
}

async function compare(): Promise<readonly Row[]> {
  if (etcdVersion('etcd') === undefined || process.getuid?.() !== 0 || !existsSync(controller))
    return [skipped('small machines', '–', 'needs root, etcd and cgroup v1')]
  type Result = Awaited<ReturnType<typeof measure>>
  const [ours, theirs] = [[] as Result[], [] as Result[]]
  while (ours.length < runs) {
    ours.push(await measureSkein())
    theirs.push(await measureEtcd())
  }
  const middle = (results: readonly Result[], key: keyof Result) => median(results.map((each) => each[key]))
  const total = (results: readonly Result[], key: keyof Result) => results.reduce((sum, each) => sum + each[key], 0)
  return [
    timesRival('three idle members, % of a core', middle(ours, 'idlePercent'), middle(theirs, 'idlePercent'), 1.5, 'less'),
    timesRival('puts in a burst under the quota', middle(ours, 'puts'), middle(theirs, 'puts'), 0.8, 'more'),
    atMost('failed puts in all bursts', total(ours, 'failures'), 0, '', total(theirs, 'failures')),
    atMost('elections in all runs', total(ours, 'elections'), 0, '', total(theirs, 'elections')),
  ]
}

const rows = await compare()
print({ machine: machine(), rows }, format, ['A burst is 64 writers for 20 s. etcd is called through its HTTP gateway.'])
process.exitCode = rows.every(({ ok }) => ok !== false) ? 0 : 1

/** The cost of firing a job schedule, among few and among many schedules. */
import { setTimeout } from 'node:timers/promises'
import { eventually } from '../../test/cluster/support.js'
import { atMost, type Row, toTell } from '../report.js'
import { sample } from './queue-loads.js'
import { inTurns, rounded, startCluster } from './queues.js'

type Cluster = Awaited<ReturnType<typeof startCluster>>

/** These are due together, in both clusters. Their ids lie evenly among those of the others, which are due in a day. */
const firings = 5_000
const dayMs = 24 * 3_600_000

async function inBatches(count: number, act: (at: number) => Promise<unknown>): Promise<void> {
  for (let from = 0; from < count; from += 500) await Promise.all(Array.from({ length: 500 }, (_, at) => act(from + at)))
}

async function cpuMs({ processes }: Cluster): Promise<number> {
  const usages = await Promise.all(processes.apps.map((app) => app.call('usage')))
  return usages.reduce((sum, usage) => sum + usage.cpuMs, 0)
}

/** The CPU time of all managers, in microseconds for each firing. */
async function costOfFiring(cluster: Cluster, schedules: number): Promise<number> {
  const { queue } = cluster
  const scheduleAll = async (dueMs: number): Promise<number> => {
    const [due, beganMs] = [new Date(dueMs), Date.now()]
    const cron = `${due.getUTCSeconds()} ${due.getUTCMinutes()} ${due.getUTCHours()} * * *`
    await inBatches(firings, (at) => queue.schedule(`user/${(at * schedules) / firings}`, sample, { cron }))
    return Date.now() - beganMs
  }
  // The first pass tells how far ahead the time must lie.
  const dueMs = 1_000 * Math.ceil((2 * (await scheduleAll(Date.now() + dayMs / 2)) + Date.now() + 1_000) / 1_000)
  await scheduleAll(dueMs)
  if (Date.now() > dueMs - 200) throw new Error('the schedules were stored too slowly; use an idle machine')
  await setTimeout(dueMs - 100 - Date.now())
  const before = await cpuMs(cluster)
  await setTimeout(dueMs - Date.now())
  await eventually('all have fired', async () => (await queue.status()).counts.waiting === firings)
  const spentMs = (await cpuMs(cluster)) - before
  await queue.purge({ states: ['waiting'] })
  return (1_000 * spentMs) / firings
}

/** The mean counts, because snapshots and collections come in bursts. */
export async function scheduleRows(runs: number): Promise<readonly Row[]> {
  await using few = await startCluster()
  await using many = await startCluster()
  const sides = []
  for (const [cluster, schedules] of [[few, 10_000] as const, [many, 100_000] as const]) {
    await inBatches(schedules, (at) => cluster.queue.schedule(`user/${at}`, sample, { everyMs: dayMs }))
    sides.push(() => costOfFiring(cluster, schedules))
  }
  await inTurns(1, ...sides) // V8 compiles the hot code
  const [fewUs, manyUs] = (await inTurns(2 * runs, ...sides)).map((all) => all.reduce((sum, each) => sum + each) / all.length)
  return [
    toTell("one firing among 10,000 schedules, µs of the managers' CPU time", rounded(fewUs!), null, 'less'),
    toTell("one firing among 100,000 schedules, µs of the managers' CPU time", rounded(manyUs!), null, 'less'),
    atMost('cost of one firing among 100,000 schedules, compared with 10,000', rounded(manyUs! / fewUs!), 1.5, '×'),
  ]
}

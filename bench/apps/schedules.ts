/** The cost of firing a job schedule, among few and among many schedules. */
import { setTimeout } from 'node:timers/promises'
import { eventually } from '../../test/support/cluster.js'
import { atMost, informationalRow, type Row } from '../report.js'
import { sample } from './queue-loads.js'
import { alternateRounds, rounded, startCluster } from './queues.js'

type Cluster = Awaited<ReturnType<typeof startCluster>>

/** These are due together, every six seconds. Their ids lie evenly among those of the others, which are due in a day. */
const firings = 5_000
const resting = { everyMs: 24 * 3_600_000 }
const patient = { deadlineMs: 120_000 }

/** @param second The clusters fire in turn. */
async function fill({ queue }: Cluster, schedules: number, second: number): Promise<void> {
  const [ids, step] = [Array.from({ length: schedules }, (_, at) => at), schedules / firings]
  const store = async (chosen: number[], timing: { cron: string } | { everyMs: number }): Promise<void> => {
    while (chosen.length > 0)
      await Promise.all(chosen.splice(0, 500).map((at) => queue.schedule(`user/${at}`, sample, { ...timing, ...patient })))
  }
  await store(
    ids.filter((at) => at % step !== 0),
    resting,
  )
  await store(
    ids.filter((at) => at % step === 0),
    { cron: `${second}-59/6 * * * * *` },
  )
}

async function cpuMs({ processes }: Cluster): Promise<number> {
  const usages = await Promise.all(processes.apps.map((app) => app.call('usage')))
  return usages.reduce((sum, usage) => sum + usage.cpuMs, 0)
}

/** The CPU time of all managers, in microseconds for each firing. */
async function costOfFiring(cluster: Cluster): Promise<number> {
  const { queue } = cluster
  const waiting = async () => (await queue.status(patient)).counts.waiting
  // A schedule skips its time while its last job waits. A time that passes during the purge is not measured.
  for (let tries = 0; tries < 20; tries++) {
    const dueMs = (await queue.schedules({ limit: 1, ...patient })).items[0]!.nextAt!.getTime()
    await queue.purge({ states: ['waiting'] })
    await setTimeout(Math.max(0, dueMs - 200 - Date.now()))
    const [left, before] = [await waiting(), await cpuMs(cluster)]
    if (left > 0 || Date.now() >= dueMs) continue
    await setTimeout(dueMs - Date.now())
    await eventually('all have fired', async () => (await waiting()) === firings)
    return (1_000 * ((await cpuMs(cluster)) - before)) / firings
  }
  throw new Error('the managers do not keep up with the schedules; use an idle machine')
}

/** The mean counts, because snapshots and collections come in bursts. */
export async function scheduleRows(runs: number): Promise<readonly Row[]> {
  await using few = await startCluster()
  await using many = await startCluster()
  await fill(many, 100_000, 0)
  await fill(few, 10_000, 3)
  const sides = [few, many].map((cluster) => () => costOfFiring(cluster))
  await alternateRounds(1, ...sides) // V8 compiles the hot code
  const [fewUs, manyUs] = (await alternateRounds(4 * runs, ...sides)).map(
    (all) => all.reduce((sum, each) => sum + each) / all.length,
  )
  return [
    informationalRow("one firing among 10,000 schedules, µs of the managers' CPU time", rounded(fewUs!), null, 'less'),
    informationalRow("one firing among 100,000 schedules, µs of the managers' CPU time", rounded(manyUs!), null, 'less'),
    atMost('cost of one firing among 100,000 schedules, compared with 10,000', rounded(manyUs! / fewUs!), 1.5, '×'),
  ]
}

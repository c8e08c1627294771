/** The figures of `skein/queue`. The app is a client, as an app of Redis is. */
import { setTimeout } from 'node:timers/promises'
import { AppProcesses } from '../../test/cluster/features/coordination/app-processes.js'
import { atMost, median, type Row } from '../report.js'
import type { Commands } from './app.js'
import { hostMs, inFlight, sample } from './queue-loads.js'

const published = (entry: string) => import(new URL(`../../npm/${entry}.js`, import.meta.url).href)
const { connect }: typeof import('../../lib/index.js') = await published('index')
export const { createQueue }: typeof import('../../lib/entries/queue.js') = await published('queue')
export const rounded = (value: number): number => Math.round(value * 100) / 100
const dayMs = 24 * 3_600_000

export async function startCluster() {
  const processes = new AppProcesses<Commands>(new URL('./app.js', import.meta.url))
  try {
    await processes.startManagers()
    const leader = await processes.leader()
    const client = await connect((await leader.call('invite', 'worker')).replace(/@.*/, `@${await leader.call('address')}`))
    const stop = () => client.stop().then(() => processes[Symbol.asyncDispose]())
    return { processes, client, queue: createQueue(client, 'bench'), [Symbol.asyncDispose]: stop }
  } catch (error) {
    await processes[Symbol.asyncDispose]()
    throw error
  }
}

/** Many short rounds in alternating order let both sides meet the same changes in the machine's speed. */
export async function alternateRounds(rounds: number, ...sides: readonly (() => Promise<number>)[]): Promise<number[][]> {
  const samples = sides.map((): number[] => [])
  for (let round = 0; round < rounds; round++)
    for (const at of round % 2 === 0 ? [0, 1] : [1, 0]) samples[at]!.push(await sides[at]!())
  return samples
}

export async function queueLatencyRows(runs: number): Promise<readonly Row[]> {
  await using cluster = await startCluster()
  const worker = await cluster.processes.add('worker')
  await worker.call('timeJobs', 'bench')
  for (let count = 0; count < 500; count++) await cluster.queue.add(hostMs()) // warms up
  await setTimeout(500)
  await worker.call('jobTimes')
  for (let count = 0; count < 100 * runs; count++) await Promise.all([cluster.queue.add(hostMs()), setTimeout(40)])
  return [atMost('add → work begins in another process, idle, p50 ms', rounded(median(await worker.call('jobTimes'))), 10, 'ms')]
}

/** Each job adds another, so the backlog keeps its size. The mean counts, because snapshots and collections come in bursts. */
export async function queueBacklogRows(runs: number): Promise<readonly Row[]> {
  const rows: Row[] = []
  for (const [kind, delayMs] of Object.entries({ waiting: 0, delayed: dayMs })) {
    await using few = await startCluster()
    await using many = await startCluster()
    const sides = []
    for (const [{ queue }, backlog] of [[few, 1_000] as const, [many, 500_000] as const]) {
      await queue.addMany(Array.from({ length: backlog }, (_, at) => ({ data: sample, delayMs: delayMs && delayMs + at })))
      await queue.addMany(Array.from({ length: inFlight }, () => ({ data: sample })))
      sides.push(async () => {
        const [done, beganMs] = [Promise.withResolvers<void>(), performance.now()]
        let left = 10_000
        const handle = async (): Promise<void> => {
          await queue.add(sample)
          if (--left === 0) done.resolve()
        }
        await using _ = queue.work(handle, { concurrency: inFlight })
        await done.promise
        return performance.now() - beganMs
      })
    }
    await alternateRounds(2, ...sides)
    const [fewMs, manyMs] = (await alternateRounds(3 * runs, ...sides)).map((times) => times.reduce((sum, each) => sum + each))
    rows.push(atMost(`cost of a job among 500,000 ${kind} ones, beside among 1,000`, rounded(manyMs! / fewMs!), 1.5, '×'))
  }
  return rows
}

export async function queueIdleRows(runs: number): Promise<readonly Row[]> {
  await using cluster = await startCluster()
  const { client, queue } = cluster
  queue.work(() => undefined, { concurrency: inFlight })
  await (await queue.add(sample)).result()
  await setTimeout(5_000) // a new cluster writes by itself
  const before = (await client.queues.list()).version
  await setTimeout(10_000 * runs)
  return [atMost("an idle worker's writes to the log", (await client.queues.list()).version - before, 0, 'entries')]
}

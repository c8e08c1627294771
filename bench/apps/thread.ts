/** What `thread: true` keeps and what it costs, and what jobs cost without it. */
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { AppProcesses } from '../../test/cluster/features/coordination/app-processes.js'
import { ReleaseYard } from '../../test/cluster/releases.js'
import { lacksRelease } from '../../test/support/earlier-releases.js'
import { atLeast, atMost, median, type Row, skipped } from '../report.js'
import type { Commands } from './app.js'
import { hostMs } from './queue-loads.js'
import { alternateRounds, rounded } from './queues.js'

const processes = (options: object) => new AppProcesses<Commands>(new URL('./app.js', import.meta.url), options)

async function leaderOf(cluster: AppProcesses<Commands>) {
  await cluster.startManagers()
  return await cluster.leader()
}

/** The first side's rate, as a multiple of the second's. */
async function ratioRow(metric: string, least: number, runs: number, sides: readonly (() => Promise<number>)[]): Promise<Row> {
  await alternateRounds(3, ...sides) // V8 compiles the hot code
  const [ours = 0, theirs = 0] = (await alternateRounds(5 * runs, ...sides)).map((rates) => Math.round(median(rates)))
  return atLeast(`${metric} (${ours} and ${theirs})`, rounded(ours / theirs), least, '×')
}

/** The default of three runs makes ten blocks, and one run makes one. */
export async function blockRows(runs: number): Promise<readonly Row[]> {
  await using cluster = processes({ thread: true })
  const [leader, blocks] = [await leaderOf(cluster), runs === 1 ? 1 : 10]
  const { term } = await leader.call('status')
  const losses = await leader.call('lossesInBlocks', blocks)
  const elections = (await (await cluster.leader()).call('status')).term - term
  return [atMost(`with a thread: elections, lost locks and repeated jobs in ${blocks} blocks of 15 s`, elections + losses, 0, '')]
}

export async function killRows(runs: number): Promise<readonly Row[]> {
  await using cluster = processes({ thread: true })
  const [leader, holder, times] = [await leaderOf(cluster), await cluster.add('worker'), [] as number[]]
  while (times.length < runs) {
    const name = `lock-${times.length}`
    await holder.call('acquire', name)
    const moved = leader.call('acquire', name)
    await setTimeout(500) // the claim gets into the queue
    const killedMs = hostMs()
    await holder.kill()
    times.push((await moved) - killedMs)
    await holder.start()
  }
  return [atMost('with a thread: a lock moves after its holder is killed, ms', Math.round(median(times)), 1_000, 'ms')]
}

export async function memoryRows(): Promise<readonly Row[]> {
  await using threaded = processes({ thread: true })
  await using plain = processes({})
  for (const cluster of [threaded, plain]) await cluster.startManagers()
  await setTimeout(19_000) // V8 collects the garbage of the start after 8 s, or after 16 s
  const megabytes = async ({ apps }: typeof plain) =>
    median(await Promise.all(apps.map(async (app) => (await app.call('usage')).megabytes)))
  return [
    atMost(
      'with a thread: resident MB of an idle manager, beyond one without',
      rounded((await megabytes(threaded)) - (await megabytes(plain))),
      25,
      'MB',
    ),
  ]
}

export async function jobRows(runs: number): Promise<readonly Row[]> {
  const metric = 'without a thread: jobs/s, beside 0.5.0'
  const withoutRelease = lacksRelease('0.5.0')
  if (withoutRelease) return [skipped(metric, '≥ 1×', withoutRelease)]
  const yard = new ReleaseYard('0.5.0')
  try {
    await using present = processes({})
    await using earlier = processes({ entry: pathToFileURL(join(yard.cli('0.5.0'), '..', 'index.js')).href })
    const sides = [await leaderOf(present), await leaderOf(earlier)].map((app) => () => app.call('jobs', 5_000))
    return [await ratioRow(metric, 1, runs, sides)]
  } finally {
    await yard.close()
  }
}

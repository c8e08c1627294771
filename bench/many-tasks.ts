/** 100,000 tasks on 20 workers beside release 0.4.0, then five times as many of both. `--tasks N` sets the smaller number. */
import { dirname, join } from 'node:path'
import { ReleaseYard } from '../test/cluster/releases.js'
import { lacksRelease } from '../test/support/earlier-releases.js'
import { type Run, runTasks } from './many-tasks/run.js'
import {
  atMost,
  informationalRow,
  machine,
  median,
  print,
  type Row,
  readArguments,
  rowsOrFault,
  skipped,
  timesRival,
} from './report.js'

const withoutRelease = lacksRelease('0.4.0')
const args = process.argv.slice(2)
const tasksAt = args.indexOf('--tasks')
const tasks = tasksAt === -1 ? 100_000 : Number(args.splice(tasksAt, 2)[1])
if (!Number.isInteger(tasks) || tasks < 1) throw new Error('--tasks: expected a whole number from 1')
const { format, runs } = readArguments(args, 3)
const workers = Math.ceil(tasks / 5_000)

const yard = withoutRelease ? undefined : new ReleaseYard('0.4.0')
const own = join(import.meta.dirname, '..', 'npm', 'index.js')
const earlier = yard && join(dirname(yard.cli('0.4.0')), 'index.js')
const [ours, theirs, large]: [Run[], Run[], Run[]] = [[], [], []]

function medianOf(some: readonly Run[], metric: keyof Run): number {
  return Number(median(some.map((run) => run[metric])).toPrecision(3))
}

async function smallRows(): Promise<readonly Row[]> {
  for (let run = 0; run < runs; run++) {
    ours.push(await runTasks(own, tasks, workers))
    if (earlier !== undefined) theirs.push(await runTasks(earlier, tasks, workers))
  }
  const both = (metric: keyof Run) => [medianOf(ours, metric), theirs.length > 0 ? medianOf(theirs, metric) : null] as const
  const time = `${tasks} tasks run on ${workers} workers, s`
  return [
    withoutRelease ? skipped(time, '≤ 0.6× rival', withoutRelease) : timesRival(time, ...both('seconds'), 0.6, 'less'),
    informationalRow("the leader's processor time for each task, ms", ...both('leaderMsPerTask'), 'less'),
    informationalRow("the workers' processor time for each task, ms", ...both('workersMsPerTask'), 'less'),
    atMost("a manager's memory for each task, bytes", both('bytesPerTask')[0], 1_500, 'bytes', both('bytesPerTask')[1]),
  ]
}

async function largeRows(): Promise<readonly Row[]> {
  for (let run = 0; run < runs; run++) large.push(await runTasks(own, 5 * tasks, 5 * workers))
  const growth = medianOf(large, 'seconds') / 5 / medianOf(ours, 'seconds')
  return [
    informationalRow(`${5 * tasks} tasks run on ${5 * workers} workers, s`, medianOf(large, 'seconds'), null, 'less'),
    informationalRow("the leader's processor time for each task, ms", medianOf(large, 'leaderMsPerTask'), null, 'less'),
    informationalRow("the workers' processor time for each task, ms", medianOf(large, 'workersMsPerTask'), null, 'less'),
    atMost('time for each task, beside the smaller run', Math.round(growth * 100) / 100, 1.3, '×'),
    atMost('elections, most in one run', Math.max(...large.map(({ elections }) => elections)), 0, 'elections'),
  ]
}

try {
  const rows = [...(await rowsOrFault('many tasks', smallRows)), ...(await rowsOrFault('five times as many', largeRows))]
  const note = `Three managers with directories. All workers share one process, and their driver does nothing. Rival: release 0.4.0. Medians of ${runs} runs.`
  print({ machine: machine(), rows }, format, [note])
} finally {
  await yard?.close()
}

/**
 * Tests how the benchmark of SWIM, the gossip protocol that detects failed members, plans its runs and builds its result table.
 *
 * T1 to T17 are its targets. T8 to T10 count live members declared dead under packet loss, pauses and event loop stalls. T11 to
 * T13 measure packets, bytes and CPU. These six are "peaceful", as no member dies. The others time an event, such as detecting a
 * crash (T1), spreading a message under loss (T7) or healing a partition (T14).
 *
 * A cell is one scenario at one cluster size, and `form` selects the short or full benchmark. In a result row, `figure` is the
 * metric's name, `skein` its measured value and `bar` its pass threshold.
 */
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import type { Wanted } from '../../../bench/overlay/cells.js'
import type { Member } from '../../../bench/overlay/group.js'
import type { MemberCounts } from '../../../bench/overlay/member.js'
import { countTraffic, untilHealthy } from '../../../bench/overlay/peace.js'
import { type Kind, peacefulKinds } from '../../../bench/overlay/peaceful.js'
import { cellsToRun, simulatorRows } from '../../../bench/overlay/simulator.js'
import { rowsOf } from '../../../bench/overlay/timed.js'
import { rowsOrFault } from '../../../bench/report.js'
import { resolveSwimOptions, suspicionBounds } from '../../../lib/overlay/swim/index.js'
import type { SteadyStateStats } from '../../unit/lab/sim/overlay/index.js'

/** Empty sets select all targets and sizes. */
const short: Wanted = { form: 'short', targets: new Set(), sizes: new Set(), seeds: undefined }
const steady: SteadyStateStats = {
  falseDead: 0,
  suspicions: 0,
  nodeHours: 1,
  packetsPerSecond: 2,
  bytesPerSecond: 200,
  cpuMsPerSecond: 0.1,
}

const kindsOf = (target: string): Kind[] => peacefulKinds().filter(({ targets }) => targets.includes(target))

t.test('every run lasts at least twice the longest suspicion, and T8 covers ten node-hours', async (t) => {
  for (const { targets, members, lastingMs } of peacefulKinds()) {
    const { maxMs } = suspicionBounds(members, resolveSwimOptions())
    t.ok(lastingMs >= 2 * maxMs, `${targets.join()} of ${members}: ${lastingMs} ms of ${maxMs}`)
  }
  const full = cellsToRun({ ...short, form: 'full', targets: new Set(['T8']) })
  const kinds = kindsOf('T8')
  // Four cluster sizes at two loss rates.
  t.equal(full.length, 8)
  for (const [at, { cell, seeds }] of full.entries()) {
    const hours = (cell.members * (kinds[at]?.lastingMs ?? 0) * seeds.length) / 3_600_000
    t.ok(hours > 9.999, `N=${cell.members}: ${hours} node-hours`)
  }
})

t.test('the full benchmark runs 30 seeds per cell, 4 at 10,000 members, and T9 at every size', async (t) => {
  const full = cellsToRun({ ...short, form: 'full' })
  for (const { cell, seeds } of full) t.equal(seeds.length, cell.members === 10_000 ? 4 : 30, cell.targets.join())
  const paused = full.filter(({ cell }) => cell.targets.includes('T9')).map(({ cell }) => cell.members)
  t.strictSame([...new Set(paused)], [3, 128, 1000, 10_000])
})

t.test('explicit seeds apply to every figure, and explicit sizes run even if the form skips them', async (t) => {
  const seeds = [2, 3]
  const large = cellsToRun({ ...short, sizes: new Set([10_000]), seeds })
  const targets = new Set(large.flatMap(({ cell }) => cell.targets))
  for (let number = 1; number <= 17; number++) t.ok(targets.has(`T${number}`), `T${number} of 10,000`)
  for (const run of large) t.strictSame(run.seeds, seeds)
  t.notOk(cellsToRun({ ...short, seeds }).some(({ cell }) => cell.members === 10_000))
  t.strictSame(cellsToRun({ ...short, sizes: new Set([10_000]) }), [], 'without seeds the short form stays short')
})

t.test('false deaths are summed over seeds, and a single one in a thousand hours misses the bar', async (t) => {
  const runs = [steady, { ...steady, falseDead: 1, nodeHours: 999 }, steady]
  for (const target of ['T8', 'T9', 'T10'])
    for (const kind of kindsOf(target)) {
      const [row] = kind.rows(runs, 'three seeds')
      t.equal(row?.ok, false, target)
      t.ok((row?.skein ?? 0) > 0)
      t.equal(kind.rows([steady, steady], 'two seeds')[0]?.ok, true)
    }
})

t.test('packets, bytes and CPU time are the median over the seeds', async (t) => {
  const runs = [2, 2.5, 40].map((factor): SteadyStateStats => {
    return { ...steady, packetsPerSecond: factor, bytesPerSecond: 100 * factor, cpuMsPerSecond: factor }
  })
  for (const kind of kindsOf('T12'))
    t.strictSame(
      kind.rows(runs, 'three seeds').map(({ skein }) => skein),
      [2.5, 250, 0.25],
    )
})

t.test('each timed figure reports its spread, with a bar of 1.5 where that applies', async (t) => {
  const options = { ...short, sizes: new Set([3]), targets: new Set(['T1', 'T7', 'T14']) }
  const rows = simulatorRows({ ...options, seeds: [1, 2, 3] }, () => undefined)
  const spread = rows.filter(({ figure }) => figure.endsWith('p99 / median'))
  t.equal(spread.length * 2, rows.length)
  for (const { figure, skein, bar, ok } of spread) {
    t.ok((skein ?? 0) >= 1, `${figure}: ${skein}`)
    if (/^T(7|14) /.test(figure)) t.match(bar, /^– \(.+\)$/, 'an exempt target shows the reason instead of a threshold')
    else t.match({ bar, ok }, { bar: '≤ 1.5 (3 seeds)', ok: (skein ?? 0) <= 1.5 })
  }
  const ofOne = simulatorRows({ ...options, seeds: [1] }, () => undefined)
  for (const { figure, ok } of ofOne) if (figure.endsWith('p99 / median')) t.equal(ok, null, 'one seed says nothing of a spread')
})

/**
 * Two members that send 3 datagrams of 100 bytes and one message of 50 between two samples. `scores` gives their health scores: 0
 * is healthy, and a member with a higher score throttles itself.
 */
function groupOf(scores: (sample: number) => readonly [number, number]): Parameters<typeof countTraffic>[0] {
  const members = [0, 1].map((number): Member => ({ number, node: `member${number}`, address: '', pid: 0 }))
  const samples = [0, 0]
  return {
    size: 2,
    members,
    counts: async ({ number }): Promise<MemberCounts> => {
      const sample = (samples[number] as number)++
      const healthScore = scores(sample)[number] as number
      const sent = { datagrams: 3 * sample, datagramBytes: 300 * sample, linkMessages: sample, linkBytes: 50 * sample }
      return { ...sent, healthScore, isStreamOnly: false }
    },
  }
}

t.test('members that still throttle themselves are waited for, and named when it takes too long', async (t) => {
  await t.rejects(
    untilHealthy(
      groupOf(() => [0, 2]),
      0,
    ),
    { message: /not within 0 s.*\(member 1 at 2\)/ },
  )
  await untilHealthy(
    groupOf(() => [0, 0]),
    0,
  )
})

t.test('traffic counts datagrams and messages with their headers, and the worst health that was seen', async (t) => {
  const traffic = await countTraffic(
    groupOf((sample) => [0, sample]),
    20,
  )
  t.ok(traffic.worstScore >= 1, 'intermediate samples count too')
  // Of four packets three are datagrams of 100 bytes and 28 of headers, and one is a message of 50 and 87.
  t.equal(Math.round((traffic.bytesPerSecond / traffic.packetsPerSecond) * 100), Math.round(((3 * 128 + 137) / 4) * 100))
})

t.test('a seed that never finishes is a miss, regardless of the median', async (t) => {
  // The arguments are the metric, the cluster size, each seed's time in ms, and the threshold.
  const [row, ...more] = rowsOf({ name: 'T5 all know', bars: {} }, 3, [10, 10, Number.POSITIVE_INFINITY], 100)
  t.match(row, { skein: null, ok: false, bar: '≤ 100 ms (1 of 3 seeds never came to it)' })
  t.same(more, [])
  const [worst] = rowsOf({ name: 'T7 slowest', bars: {}, of: 'worst' }, 3, [...Array.from({ length: 200 }, () => 1), 90], 100)
  t.equal(worst?.skein, 90, 'the slowest of many is not their p99')
})

t.test('a failed measurement becomes a missed row', async (t) => {
  const fail = async (): Promise<never> => {
    throw new Error('member 3 ended by itself with 9')
  }
  t.match(await rowsOrFault('loss', fail), [{ figure: 'loss', skein: null, ok: false, bar: /member 3 ended/ }])
})

t.test('an unknown size is refused with the list of known sizes', async (t) => {
  const program = fileURLToPath(new URL('../../../bench/overlay.js', import.meta.url))
  const { status, stdout, stderr } = spawnSync(process.execPath, [program, '--sizes', '50'], { encoding: 'utf8' })
  t.match({ status, stdout, stderr }, { status: 2, stdout: '', stderr: /3, 100 \(T9: 128\), 1000 and 10000/ })
})

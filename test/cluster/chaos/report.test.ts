/**
 * Tests how the chaos test computes availability and recovery times, and decides whether it passed, using hand-written histories
 * of client operations. `ok: null` is an unknown outcome.
 *
 * A run alternates fault periods with quiet (fault-free) ones. A gap of over 1 s between acknowledged writes is an outage, and
 * `share` is the fraction of time outside outages. After the faults are healed, a write must succeed within 25 s. Within 45 s,
 * all managers must be Raft voters, and every client must be "served": it has both written and read.
 */
import t from 'tap'
import { checkHistory, type Operation } from '../../../lib/lab/sim/linearizability/index.js'
import { availabilityOf } from './availability.js'
import { type Recovery, serviceAfter } from './recovery.js'
import { type ChaosReport, failuresOf, formatJson, formatText } from './report.js'
import { planRounds } from './schedule.js'

function operation(op: Operation['op'], atMs: number, changes: Partial<Operation> = {}): Operation {
  return { client: 'c1', op, key: 'k', value: 'v', ok: true, invokeUs: atMs * 1_000, returnUs: atMs * 1_000, ...changes }
}

const writesAt = (...seconds: number[]): Operation[] => seconds.map((second) => operation('put', second * 1_000))
const servedAt = (client: string, atMs: number): Operation[] => [
  operation('cas', atMs, { client }),
  operation('get', atMs, { client }),
]
const faultPeriods = [{ fromMs: 0, toMs: 5_000 }]

/** A run that is healed at 5 s. Client c1 is served at 6 s, and `ofSecond` is what c2 did. */
function reportOf(ofSecond: readonly Operation[], changes: Partial<Recovery> = {}): ChaosReport {
  const history = [...servedAt('c1', 6_000), ...ofSecond]
  const service = serviceAfter(history, ['c1', 'c2'], 5_000)
  return {
    seed: 7,
    verdict: { outcome: 'linearizable', operations: history.length, keys: 1, states: 4 },
    availability: availabilityOf(history, faultPeriods, 10_000),
    recoveries: [{ after: 'fault period 1', healedAtMs: 5_000, ...service, votersMs: 3_000, unfinished: [], ...changes }],
    crashes: [],
    differences: [],
    faults: { kill: 1 },
    skipped: [],
    snapshots: 0,
    operations: { acknowledged: history.length, mismatched: 0, refused: 0, unknown: 0 },
    history,
  }
}

t.test('the rounds add up to the requested time', async (t) => {
  const full = { faultsMs: 18_000, quietMs: 27_000 }
  const cases = [
    [6_000, [{ faultsMs: 6_000, quietMs: 0 }]],
    [30_000, [{ faultsMs: 18_000, quietMs: 12_000 }]],
    [60_000, [full, { faultsMs: 15_000, quietMs: 0 }]],
    [180_000, [full, full, full, full]],
  ] as const
  for (const [durationMs, rounds] of cases) t.strictSame(planRounds(durationMs), rounds, `${durationMs} ms`)
})

t.test('writes count as possible only outside gaps of over a second', async (t) => {
  const noWrites = [
    operation('get', 500),
    operation('cas', 600, { ok: false }),
    operation('put', 700, { ok: null, returnUs: null }),
  ]
  const cases: readonly [name: string, history: Operation[], overall: number, underFaults: number, quiet: number][] = [
    ['a write every second', writesAt(1, 2, 3, 4, 5, 6, 7, 8, 9), 1, 1, 1],
    ['no operations', [], 0, 0, 0],
    ['reads, mismatches and unknown outcomes', noWrites, 0, 0, 0],
    ['isolated writes', writesAt(2, 4, 6, 8), 0, 0, 0],
    ['an outage from the start', writesAt(6, 7, 8, 9), 0.4, 0, 0.8],
    ['an outage until the end', writesAt(1, 2), 0.2, 0.4, 0],
    ['an outage across the healing, recorded out of order', writesAt(9, 8, 1, 2, 3), 0.5, 0.6, 0.4],
    ['writes after the end', writesAt(1, 11, 12), 0.1, 0.2, 0],
  ]
  for (const [name, history, ...shares] of cases) {
    const { overall, underFaults, quiet } = availabilityOf(history, faultPeriods, 10_000)
    t.strictSame([overall.share, underFaults.share, quiet.share], shares, name)
  }
})

t.test('the periods of several rounds are added up', async (t) => {
  const periods = [
    { fromMs: 0, toMs: 2_000 },
    { fromMs: 5_000, toMs: 7_000 },
  ]
  t.strictSame(availabilityOf(writesAt(1, 3, 4, 5, 9), periods, 10_000), {
    overall: { totalMs: 10_000, share: 0.4, writes: 5 },
    underFaults: { totalMs: 4_000, share: 0.25, writes: 2 },
    quiet: { totalMs: 6_000, share: 0.5, writes: 3 },
    outages: [
      { fromMs: 5_000, toMs: 9_000 },
      { fromMs: 1_000, toMs: 3_000 },
    ],
  })
})

t.test('a linearizable run fails unless every client is served in time', async (t) => {
  const late = ['writes and reads did not resume for c2 within 45 s after fault period 1']
  const read = operation('get', 7_000, { client: 'c2' })
  const write = operation('put', 7_000, { client: 'c2' })
  const cases: readonly [string, Operation[], string[]][] = [
    ['at the bound', servedAt('c2', 50_000), []],
    ['past the bound', servedAt('c2', 50_001), late],
    ['never', [], late],
    ['only reads', [read], late],
    ['only writes', [write], late],
    ['a refused write', [read, { ...write, ok: false, refused: 'ERR_SKEIN_NO_QUORUM' }], late],
    ['an unknown outcome', [read, { ...write, ok: null, returnUs: null }], late],
    ['a write from before the healing', [read, { ...write, invokeUs: 4_999_000 }], late],
  ]
  for (const [name, history, failures] of cases) t.strictSame(failuresOf(reportOf(history)), failures, name)
})

t.test('every other failure is reported with its reason', async (t) => {
  const served = servedAt('c2', 7_000)
  const good = reportOf(served)
  const cases: readonly [ChaosReport, RegExp][] = [
    [reportOf(served, { firstWriteMs: 25_001 }), /^no write was acknowledged within 25 s after fault period 1$/],
    [reportOf(served, { votersMs: 45_001 }), /voters within 45 s after fault period 1$/],
    [reportOf(served, { votersMs: null, unfinished: ['m2 could not be removed'] }), /voters .*; m2 could not be removed$/],
    [{ ...good, crashes: ['m1 crashed'] }, /m1 crashed/],
    [{ ...good, differences: ['kv'] }, /tables differ: kv/],
    [{ ...good, verdict: { outcome: 'undecided', keys: ['k'], states: 9 } }, /search limit on the keys k/],
    [{ ...good, verdict: checkHistory([operation('get', 1)]) }, /not linearizable/],
  ]
  for (const [report, reason] of cases) t.match(failuresOf(report).join('\n'), reason)
})

t.test('both formats give the share of writable time and the recovery times', async (t) => {
  const report = reportOf([...servedAt('c2', 7_000), ...servedAt('c2', 8_000)])
  t.match(formatText(report), 'writes possible (time outside outages): 20.0% of 10.0 s, 3 writes')
  t.match(formatText(report), 'after fault period 1: first write 1.0 s, every client 2.0 s, all voters 3.0 s')
  t.hasStrict(JSON.parse(formatJson(report)), {
    ok: true,
    availability: { overall: { share: 0.2 } },
    recoveries: [{ firstWriteMs: 1_000, servedMs: { c1: 1_000, c2: 2_000 }, votersMs: 3_000 }],
  })
})

t.test('both formats say that a cluster did not recover', async (t) => {
  const report = { ...reportOf([], { ...serviceAfter([], ['c1', 'c2'], 5_000), votersMs: null }), differences: null }
  t.match(formatText(report), 'first write never, every client never, all voters never')
  t.match(formatText(report), 'FAILED: writes and reads did not resume for c1, c2')
  t.notMatch(formatText(report), 'the same tables')
  t.hasStrict(JSON.parse(formatJson(report)), { ok: false, failures: failuresOf(report), recoveries: [{ firstWriteMs: null }] })
})

/**
 * Tests `awaitsReport(reports, task, fromMs, periodMs)`, which tells the leader whether it still lacks a node's confirmation that
 * a task ran for a whole period. A "gap" is a time in which the node could not observe the task, and restarts the period.
 */
import t from 'tap'
import { awaitsReport, type NodeReports, type ObservationGap, withoutAssumptions } from '../../../../lib/model/tasks/reports.js'

const task = { node: 'n', service: 's', slot: 1, generation: 1 }

function reportsOf(untilMs: number, gap?: Omit<ObservationGap, 'why'>) {
  const requested: number[] = []
  const reports: NodeReports = {
    reportedUntilMs: () => untilMs,
    requestReport: (_node, atMs) => void requested.push(atMs),
    gapsOn: () => new Map(gap ? [['s.1.1', { ...gap, why: 'away' }]] : []),
    assumedUntilMs: 500,
  }
  return { reports, requested }
}

t.test('a period from 100 to 200 passes only when an observed stretch of that length is reported', async (t) => {
  // Columns: the case, the time up to which the node has reported, the gap, the expected result, and the reports requested.
  for (const [name, untilMs, gap, awaits, wanted] of [
    ['reported', 200, undefined, false, []],
    ['not reported', 199, undefined, true, [200]],
    ['an open gap', 9_000, { sinceMs: 150 }, true, []],
    ['a gap that began with the last moment', 9_000, { sinceMs: 199 }, true, []],
    ['a gap after the period', 9_000, { sinceMs: 200 }, false, []],
    ['a gap before the period', 200, { sinceMs: 10, untilMs: 90 }, false, []],
    ['a restarted period', 399, { sinceMs: 150, untilMs: 300 }, true, [400]],
    ['a restarted period that is over', 400, { sinceMs: 150, untilMs: 300 }, false, []],
  ] as const) {
    const { reports, requested } = reportsOf(untilMs, gap)
    t.strictSame([awaitsReport(reports, task, 100, 100), requested], [awaits, wanted], name)
  }
})

t.test("a gap holds up neither the node's other tasks nor a period of 0", async (t) => {
  const { reports } = reportsOf(200, { sinceMs: 0 })
  t.notOk(awaitsReport(reports, { ...task, slot: 2 }, 100, 100))
  t.notOk(awaitsReport(reports, task, 100, 0))
})

// A new leader assumes that it has reports up to `assumedUntilMs`, here 500. `withoutAssumptions` demands a later, real one.
t.test('without assumptions, a new leader waits for a report of its own', async (t) => {
  const { reports, requested } = reportsOf(500)
  t.strictSame([awaitsReport(withoutAssumptions(reports), task, 100, 100), requested], [true, [501]])
  t.notOk(awaitsReport(withoutAssumptions(reportsOf(501).reports), task, 100, 100))
})

/**
 * A short Jepsen-style test. `runChaos` runs five manager processes under kills, pauses and clock, network and disk faults. It
 * records the clients' key-value operations, and checks that this history is linearizable.
 */
import { readFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { checkHistory, parseHistory } from '../../../lib/lab/sim/linearizability/index.js'
import { defaultFaults, type FaultName, faultNames, faults } from '../../cluster/chaos/faults/index.js'
import { recoveryFailures } from '../../cluster/chaos/recovery.js'
import type { ChaosReport } from '../../cluster/chaos/report.js'
import { missingPrerequisites, runChaos } from '../../cluster/chaos/run.js'

/** For each kind of fault that this machine cannot inject, the reason. */
const missing = missingPrerequisites()
/**
 * The run alternates periods with and without faults. This allows for one with faults, and the next lasts only until the cluster
 * has recovered.
 */
const durationMs = 18_000
let report: ChaosReport | undefined

t.setTimeout(580_000)

/** Runs these faults at once, and judges the history and the recovery. */
async function judgeRun(t: Test, only: readonly FaultName[]): Promise<ChaosReport> {
  const historyFile = `${t.testdir()}/history.jsonl`
  // Each start of this file uses a new seed. A failure prints the seed, and `npm run bench -- chaos --seed --only` repeats the faults.
  const seed = process.pid
  const messages: string[] = []
  const report = await runChaos({ seed, durationMs, historyFile, only, print: (message) => messages.push(message) })
  const { verdict, crashes, recoveries, operations, history, skipped, faults: made } = report
  const diagnostics = { story: messages.join('\n') }
  t.equal(verdict.outcome, 'linearizable', `seed ${seed}: ${'witness' in verdict ? verdict.witness : ''}`, diagnostics)
  t.strictSame(recoveries.flatMap(recoveryFailures), [], `seed ${seed}: the cluster recovers in time`, diagnostics)
  t.equal(recoveries.length, 2, 'after the faults, and after the final restart')
  t.strictSame(crashes, [], 'no process ended by itself', diagnostics)
  t.strictSame(report.differences, [], `seed ${seed}: all managers hold the same rows`, diagnostics)
  // `made` counts the injected faults by kind.
  const possible = only.filter((name) => skipped.every(({ fault }) => fault !== name))
  t.ok(Math.min(...possible.map((name) => made[name] ?? 0)) > 0, JSON.stringify(made))
  t.ok(operations.acknowledged > 20, JSON.stringify(operations))
  t.same(parseHistory(readFileSync(historyFile, 'utf8')), history, 'another checker can read all of it')
  return report
}

t.test('five fixed voters stay linearizable and recover, although one is lost for good', { timeout: 280_000 }, async (t) => {
  report = await judgeRun(t, defaultFaults[5])
})

t.test('five managers with moving votes stay linearizable and recover, if all return', { timeout: 280_000 }, async (t) => {
  const temporary = faultNames.filter((name) => name !== 'exchange')
  await judgeRun(t, temporary)
})

for (const name of ['partition', 'loss', 'full disk', 'power cut'] as const) {
  const { needs } = faults[name]
  t.test(`the fault '${name}' was made`, { skip: (needs && missing[needs]) ?? false }, async (t) => {
    t.ok((report?.faults[name] ?? 0) > 0)
  })
}

t.test('the same history fails with one stale read injected', async (t) => {
  const history = report?.history ?? []
  // The last read of the busiest key is changed to the first value that was there, long overwritten.
  const allReads = history.filter(({ op, ok, value }) => op === 'get' && ok === true && value !== null)
  const byKey = [...new Set(allReads.map(({ key }) => key))].map((key) => allReads.filter((read) => read.key === key))
  const [reads = []] = byKey.sort((a, b) => b.length - a.length)
  const last = reads.at(-1)
  const first = reads.find(({ value }) => value !== last?.value)
  t.ok(first, 'it had several values')
  const changed = history.map((each) => (each === last ? { ...each, value: first?.value ?? null } : each))
  t.match(checkHistory(changed), { outcome: 'violated', key: last?.key })
})

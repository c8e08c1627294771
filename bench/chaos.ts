/**
 * Five managers as processes under all kinds of faults at once, while clients put, get and compare-and-set; then the recorded history is
 * judged and the managers' tables are compared. What each kind of fault is: test/chaos/README.md.
 */
import { messageOf } from '../lib/base/errors.js'
import { describeOperation } from '../lib/lab/sim/linearizability/index.js'
import { readChaosArguments, usage } from '../test/chaos/arguments.js'
import { type ChaosReport, isGood, runChaos } from '../test/chaos/run.js'

function text(report: ChaosReport): string {
  const { seed, verdict, recovered, crashes, skipped, operations, history, standstills, afterAllKilledMs } = report
  const made = Object.entries(report.faults).map(([fault, times]) => `${fault} ${times}`)
  const longest = standstills.slice(0, 5).map(({ fromMs, forMs }) => `${seconds(forMs)} from ${seconds(fromMs)} on`)
  const back = afterAllKilledMs.map((ms) => (ms === undefined ? 'never' : seconds(ms)))
  const lines = [
    `seed ${seed}: ${made.join(', ')}; ${report.snapshots} snapshots taken over`,
    ...skipped.map(({ fault, why }) => `without ${fault}: ${why}`),
    `${history.length} operations: ${operations.acknowledged} acknowledged, ${operations.mismatched} mismatched, ${operations.refused} refused, ${operations.unknown} unknown`,
    `nobody could write for over a second ${standstills.length} times; longest: ${longest.join(', ') || 'none'}`,
    `next write after all managers were killed and started again: ${back.join(', ') || 'not tried'}; the last time without other faults`,
    ...crashes,
    recovered ? 'after healing everybody was served again' : 'after healing NOT everybody was served again',
    report.differences.length === 0
      ? 'all managers hold the same tables'
      : `the managers' tables DIFFER\n${report.differences.join('\n')}`,
  ]
  if (verdict.outcome === 'violated') lines.push(`NOT linearizable\n${verdict.witness}`)
  else if (verdict.outcome === 'undecided') lines.push(`undecided within bounds: keys ${verdict.keys.join(', ')}`)
  else lines.push(`linearizable: ${verdict.keys} keys, ${verdict.states} states`)
  return `${lines.join('\n')}\n`
}

function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`
}

function json({ history, ...report }: ChaosReport): string {
  const { verdict } = report
  const shown = verdict.outcome === 'violated' ? { ...verdict, history: verdict.history.map(describeOperation) } : verdict
  return `${JSON.stringify({ ...report, verdict: shown, recorded: history.length, ok: isGood({ history, ...report }) })}\n`
}

const asked = readChaosArguments(process.argv.slice(2))
if ('error' in asked) {
  process.stderr.write(`${asked.error}\n${usage}\n`)
  process.exitCode = 2
} else {
  const { seed, minutes, historyFile, format, only } = asked
  process.stderr.write(`seed ${seed}, ${minutes} minutes of trouble, history in ${historyFile}\n`)
  try {
    const say = (words: string): void => void process.stderr.write(`${words}\n`)
    const report = await runChaos({ seed, troubleMs: minutes * 60_000, historyFile, say, only })
    process.stdout.write(format === 'json' ? json(report) : text(report))
    process.exitCode = isGood(report) ? 0 : 1
  } catch (error) {
    process.stderr.write(`chaos could not be run: ${messageOf(error)}\n`)
    process.exitCode = 1
  }
}

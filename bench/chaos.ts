/**
 * Managers as processes under all kinds of faults at once, while clients put, get and compare-and-set; then the recorded history is
 * checked and the managers' tables are compared. What each kind of fault is: test/cluster/chaos/README.md.
 */
import { messageOf } from '../lib/base/errors.js'
import { readChaosArguments, usage } from '../test/cluster/chaos/arguments.js'
import { failuresOf, formatJson, formatText } from '../test/cluster/chaos/report.js'
import { runChaos } from '../test/cluster/chaos/run.js'

const args = readChaosArguments(process.argv.slice(2))
if ('error' in args) {
  process.stderr.write(`${args.error}\n${usage}\n`)
  process.exitCode = 2
} else {
  const { seed, minutes, historyFile, managers, format, only } = args
  process.stderr.write(`seed ${seed}, ${minutes} minutes, history in ${historyFile}\n`)
  try {
    const print = (message: string): void => void process.stderr.write(`${message}\n`)
    const report = await runChaos({ seed, durationMs: minutes * 60_000, historyFile, print, managers, only })
    process.stdout.write(format === 'json' ? formatJson(report) : formatText(report))
    process.exitCode = failuresOf(report).length === 0 ? 0 : 1
  } catch (error) {
    process.stderr.write(`chaos could not be run: ${messageOf(error)}\n`)
    process.exitCode = 1
  }
}

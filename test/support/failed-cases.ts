/** Turns the failed cases in a program's output into failed assertions, each with the command that replays it. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import type { Test } from 'tap'

/** Runs the pairwise tests (`npm run pairs`) with these arguments for Node, and resolves with their output. */
export async function watchPairs(t: Test, args: readonly string[]): Promise<string> {
  const { output, errors, code } = await runByLine(args, (line) => {
    const [, testCase, reason] = /^FAILED (.*?) {2}# (.*)/s.exec(line) ?? []
    if (testCase !== undefined)
      // `story` is the failure's full text. The test runner prints it and `replay` in its summary.
      t.fail(testCase, { story: reason, replay: `npm run pairs -- --case '${testCase.replaceAll("'", "'\\''")}'` })
  })
  // The failed cases are already reported, and the test runner deletes the file that the `Replay:` line names.
  const rest = output.replace(/^(FAILED .* {2}# |Replay: ).*\n/gm, '')
  t.equal(code, 0, 'the pairs exit 0', { story: `${rest.slice(-6_000)}${errors}` })
  return output
}

/**
 * Runs the simulated drill, the fault-injection test, for a range of seeds. It stops at a seed that fails, so the later seeds get
 * another process.
 */
export async function watchSeeds(t: Test, args: readonly string[], first: number, last: number): Promise<void> {
  const flags = ['--simulated', '--seed', `${first}`, '--seeds', `${last - first + 1}`]
  let played = last
  const { output, errors, code } = await runByLine([...args, ...flags], (line) => {
    const [, seed] = /^seed (\d+) breaks /.exec(line) ?? []
    if (seed === undefined) return
    played = Number(seed)
    t.fail(`seed ${seed}`, { story: line, replay: `npm run drill -- --simulated --seed ${seed}` })
  })
  const seeds = first === last ? `seed ${first}` : `seeds ${first} to ${last}`
  t.ok(code === 0 && output.includes(`all promises held: ${seeds}`), `the drill passes ${seeds}`, { story: `${output}${errors}` })
  if (played < last) await watchSeeds(t, args, played + 1, last)
}

/** Passes on each line at once, so that a failure is reported even if the test is killed later. */
async function runByLine(args: readonly string[], onLine: (line: string) => void) {
  const child = spawn(process.execPath, args)
  let output = ''
  createInterface({ input: child.stdout }).on('line', (line) => {
    output += `${line}\n`
    onLine(line)
  })
  const [errors, [code]] = await Promise.all([text(child.stderr), once(child, 'close')])
  return { output, errors, code }
}

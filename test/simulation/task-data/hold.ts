/**
 * Runs cases of the task data matrix as a tap test. For each case, `check` starts a simulated cluster, writes a marker file into
 * one kind of storage, and performs one operation, such as an update or a drain. It rejects if the marker's outcome differs from
 * skein's plan, or if the marker is left behind unreported or cannot be restored. A failure prints the simulation's log (`story`)
 * and a command that replays the case.
 */
import t from 'tap'
import { type Case, check, nameOf } from './run-scenario.js'

/** `SKEIN_DATA_CASES` is a pattern that the names of the cases must match. */
export function testDataInvariants(cases: readonly Case[]): void {
  const timeout = 1_790_000
  t.setTimeout(timeout)
  t.test('the invariants of task data hold', { timeout }, async (t) => {
    const pattern = new RegExp(process.env.SKEIN_DATA_CASES ?? '')
    for (const testCase of cases.filter((each) => pattern.test(nameOf(each)))) {
      const name = nameOf(testCase)
      const replay = `SKEIN_DATA_CASES='^${name}$' node dist/test/simulation/task-data/all.release.test.js`
      const story = await check(testCase).catch((error: Error) => error.message)
      t.equal(story, undefined, name, { story, replay })
    }
  })
}

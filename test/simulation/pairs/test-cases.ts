/**
 * Registers a tap test that runs `npm run pairs` with the given flags. Each of its cases runs operations, such as a deploy and a
 * scale-down, on a simulated cluster. `watchPairs` fails the test if a case violates an invariant (a promise), such as that no
 * data is lost. The cases run in a child process, because tap's promise hooks and source maps slow them down.
 */
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { watchPairs } from '../../support/failed-cases.js'

interface Options {
  /** Further assertions on the output. */
  readonly check?: (t: Test, output: string) => void
  readonly nodeFlags?: readonly string[]
}

export function testPairwiseCases(what: string, flags: readonly string[], { check, nodeFlags = [] }: Options = {}): void {
  const timeout = 1_790_000
  t.setTimeout(timeout)
  t.test(`no promise breaks in ${what}`, { timeout }, async (t) => {
    const main = fileURLToPath(new URL('main.js', import.meta.url))
    const output = await watchPairs(t, ['--min-semi-space-size=32', ...nodeFlags, main, ...flags])
    const [counts] = /^\d+ cases: .*/m.exec(output) ?? []
    t.ok(counts, counts ?? 'the report has its counts')
    check?.(t, output)
  })
}

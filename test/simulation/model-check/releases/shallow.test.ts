/**
 * A real peer deploys and rolls back a stack in virtual time. After each step, what a user sees must be what `oracle` predicts:
 * which code serves, on which schema, how often each one-off ran, which password is in use, and which paths are protected.
 */
import { readFileSync } from 'node:fs'
import t from 'tap'
import { knownBugs } from './known-bugs.js'
import { runSearch, testSearch } from './test-search.js'

t.test('the oracle imports nothing', async (t) => {
  t.notMatch(readFileSync(new URL('oracle.js', import.meta.url), 'utf8'), /^\s*import\b|\bimport\(|\bfrom ['"]/m)
})

t.test('the histories of known bugs', { timeout: 300_000 }, async (t) => {
  const { output } = await runSearch(Object.values(knownBugs).flatMap((history) => ['--replay', history]))
  const verdicts = output.match(/^(HOLDS|VIOLATED) .*/gm) ?? []
  for (const [at, [claim, history]] of Object.entries(knownBugs).entries()) t.equal(verdicts[at], `HOLDS ${history}`, claim)
})

testSearch('in 24 random histories', ['--histories', '24'])

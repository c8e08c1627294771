/**
 * Checks the manual's known-issues page. The suites in test/simulation/pairs and test/simulation/drill list the failures that they tolerate
 * ("exceptions"). One that cites a known issue must match a heading on that page.
 */
import t from 'tap'
import { exceptions as ofDrill } from '../simulation/drill/exceptions.js'
import { exceptions as ofPairs } from '../simulation/pairs/exceptions.js'
import { read } from '../support/documents.js'

const page = read('docs/reference/known-issues.md')
const entriesOf = (text: string): readonly string[] => text.split(/^### /m).slice(1)
const entries = entriesOf(page)
const headingOf = (entry: string): string | undefined => entry.split('\n')[0]

t.test('each known issue has a severity and a workaround', async (t) => {
  const isComplete = (entry: string): boolean =>
    /^\*\*Severity:\*\* (severe|moderate|minor)\n\n\*\*Workaround:\*\* \S/m.test(entry)
  t.strictSame(entries.filter((entry) => !isComplete(entry)).map(headingOf), [])
})

t.test('each known issue is listed under its severity', async (t) => {
  for (const section of page.split(/^## /m).slice(1)) {
    const severity = String(headingOf(section)).toLowerCase()
    const misplaced = entriesOf(section).filter((entry) => !entry.includes(`**Severity:** ${severity}\n`))
    t.strictSame(misplaced.map(headingOf), [], severity)
  }
})

t.test('an exception for a bug names a known issue', async (t) => {
  const named = [...ofPairs, ...ofDrill].flatMap(({ knownIssue }) => knownIssue ?? [])
  t.strictSame(
    named.filter((heading) => !entries.map(headingOf).includes(heading)),
    [],
  )
})

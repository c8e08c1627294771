/** Ties the exceptions for open bugs to the page that lists those bugs. */
import t from 'tap'
import { read } from './documents.js'
import { exceptions as ofDrill } from './drill/exceptions.js'
import { exceptions as ofPairs } from './pairs/exceptions.js'

const entries = read('docs/reference/known-issues.md').split(/^### /m).slice(1)
const headingOf = (entry: string): string | undefined => entry.split('\n')[0]

t.test('each known issue has a severity and a workaround', async (t) => {
  const isComplete = (entry: string): boolean =>
    /^\*\*Severity:\*\* (severe|moderate|minor)\n\n\*\*Workaround:\*\* \S/m.test(entry)
  t.strictSame(entries.filter((entry) => !isComplete(entry)).map(headingOf), [])
})

t.test('an exception for a bug names a known issue', async (t) => {
  const named = [...ofPairs, ...ofDrill].flatMap(({ knownIssue }) => knownIssue ?? [])
  t.strictSame(
    named.filter((heading) => !entries.map(headingOf).includes(heading)),
    [],
  )
})

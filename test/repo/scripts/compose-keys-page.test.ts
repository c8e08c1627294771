/** Tests that the generator of the Compose keys' page compares the descriptions with the parser's tables. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { root } from '../../support/documents.js'

const { describedIn, rowsOf } = await import(pathToFileURL(join(root, 'scripts/reference/compose-keys-page.mjs')).href)

const described = describedIn(`/**
 * @composeKeys secrets configs
 * - \`name\`, \`file\` (mapped): The first line
 *   continues.
 */`)

t.test('places that share a description share a row, and ignored keys get their reason', async (t) => {
  const sections = ['secrets', 'configs'].map((parent) => ({ parent, read: ['name', 'file'], ignored: { old: 'it is gone' } }))
  t.strictSame(rowsOf(sections, described, t.fail), [
    { parents: ['secrets', 'configs'], keys: ['name', 'file'], kind: 'mapped', text: 'The first line continues.' },
    { parents: ['secrets', 'configs'], keys: ['old'], kind: 'reported', text: 'It is gone.' },
  ])
})

t.test('a key without a description fails, as does a description without a key', async (t) => {
  const problems: string[] = []
  const sections = [
    { parent: 'secrets', read: ['name', 'file', 'x-skein-new'], ignored: {} },
    { parent: 'configs', read: ['name'], ignored: {} },
  ]
  rowsOf(sections, described, (problem: string) => problems.push(problem))
  t.match(problems, [/secrets\.x-skein-new has no description/, /configs\.file, which the parser does not read/])
})

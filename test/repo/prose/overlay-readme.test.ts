/**
 * Checks test/simulation/overlay/README.md, whose table maps bugs of other projects to the tests that cover them here.
 * Renaming one of those tests requires updating the table.
 */
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import t from 'tap'

const root = fileURLToPath(new URL('../../../..', import.meta.url))
const named = readFileSync(`${root}/test/simulation/overlay/README.md`, 'utf8')
  .split('\n')
  .flatMap((line) => {
    const [, tests] = line.match(/^\| \d+ \| .* \| (.*) \|$/) ?? []
    return tests?.split('<br>') ?? []
  })
  .filter((test) => test.startsWith('`'))

t.test('every test that the table of other projects’ bugs names exists', async (t) => {
  t.not(named.length, 0)
  for (const test of named) {
    const [, file, name] = test.match(/^`([\w/.-]+)` (.+)$/) ?? []
    const source = readFileSync(`${root}/test/${file}.test.ts`, 'utf8')
    t.ok(name !== undefined && source.includes(name), test)
  }
})

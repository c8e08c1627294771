/**
 * Checks test/simulation/overlay/README.md, whose table maps bugs of other projects to the tests that cover them here.
 * Renaming one of those tests requires updating the table.
 */
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import t from 'tap'

const root = fileURLToPath(new URL('../../../..', import.meta.url))
const rows = readFileSync(`${root}/test/simulation/overlay/README.md`, 'utf8')
  .split('\n')
  .flatMap((line) => {
    const [, number, tests] = line.match(/^\| (\d+) \| .* \| (.*) \|$/) ?? []
    return number === undefined || tests === undefined ? [] : [{ number: Number(number), tests: tests.split('<br>') }]
  })

t.test('the table of other projects’ bugs is numbered without gaps, and every test that it names exists', async (t) => {
  t.same(
    rows.map(({ number }) => number),
    Array.from({ length: 32 }, (_, at) => at + 1),
  )
  const named = rows.flatMap(({ tests }) => tests).filter((test) => test.startsWith('`'))
  t.ok(named.length > 60, `${named.length} tests`)
  for (const test of named) {
    const [, file, name] = test.match(/^`([\w/.-]+)` (.+)$/) ?? []
    const source = readFileSync(`${root}/test/${file}.test.ts`, 'utf8')
    t.ok(name !== undefined && source.includes(name), test)
  }
})

/**
 * Tests how skein handles bugs in an app's callbacks, with two mistakes: rejecting, and awaiting a stop from inside the callback.
 * `all.test.ts` runs all mistakes.
 *
 * Each of `rows` runs an operation that uses one public callback, in virtual time. The harness observes whether it succeeds,
 * fails or keeps waiting, and whether a message names the callback. That must match the outcome that the row declares, and
 * everything must stop afterwards. The first test compares the callbacks that the rows cover with those in the public types.
 */
import t from 'tap'
import { exemptions, rows } from './rows.js'
import { testCallbacks } from './table.js'

t.setTimeout(240_000)

t.test('every callback in the public types has a row, or a reason to have none', async (t) => {
  const load = (name: string) => import(new URL(`../../../../scripts/${name}.mjs`, import.meta.url).href)
  const [{ publicCallbacks }, { openProgram }] = await Promise.all([load('api/callbacks'), load('reference/program')])
  const found: string[] = publicCallbacks(openProgram(new Map()))
  const listed = [...rows.flatMap(({ covers }) => covers), ...Object.values(exemptions).flat()]
  const covers = (entry: string, name: string): boolean => name === entry || name.startsWith(`${entry}.`)
  t.same(
    found.filter((name) => !listed.some((entry) => covers(entry, name))),
    [],
    'add a row in test/virtual/callbacks',
  )
  t.same(
    listed.filter((entry) => !found.some((name) => covers(entry, name))),
    [],
    'no row is obsolete',
  )
})

testCallbacks(t, rows, ['rejects', 'stops'])

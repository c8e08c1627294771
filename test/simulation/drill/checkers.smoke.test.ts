/**
 * Unit tests of the checkers of the drill, the fault-injection test that runs an example shop on three hosts. The `Journal`
 * records injected faults ("disturbances"), and an "exception" is a rule that tolerates a failure during one. A client's `door`
 * is the host that it connects to, and its `errand` is its kind of request.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { checkExit, findOverdue } from './checkers/commands.js'
import { Journal } from './checkers/journal.js'
import { alertOf, explains, findFalseAlarm, type ListedProblem } from './checkers/problems.js'
import { RequestChecker } from './checkers/requests.js'
import { commandsIn } from './operator/remedies.js'
import { projectDir } from './site/software.js'

const names = new Map(Object.entries({ n1: 'h1', n2: 'h2', s1: 'shop_db', s2: 'shop_cache' }))
const listed = (fields: Partial<ListedProblem>) =>
  alertOf({ id: '', kind: '', severity: 'warning', title: 'node h1, shop_db, quorum', detail: '', ...fields }, names)

t.test('an alert explains an outage by its kind and its ids, not by the names in its text', async (t) => {
  const disturbances = [{ kind: 'host', host: 'h1', startMs: 0, repairedMs: 1 }] as const
  // Host h1 (node n1) has failed, and a request that needs the database (service s1) fails. Columns: the alert, and whether it
  // names the cause.
  for (const [fields, isCause] of [
    [{ kind: 'quorum' }, true],
    [{ id: 'node/n1', node: 'n1' }, true],
    [{ id: 'node/n2', node: 'n2' }, false],
    [{ id: 'node/n2', node: 'n2', affects: ['s1'] }, true],
    [{ id: 'lag/n1', node: 'n1' }, false],
    [{ id: 'tasks/s1', service: 's1', severity: 'critical' }, true],
    [{ id: 'tasks/s2', service: 's2', severity: 'critical' }, false],
    [{ id: 'rollout/s1', service: 's1' }, false],
    [{ id: 'rollout/s1', kind: 'rollout', service: 's1', title: 'shop_db waits to start' }, true],
    [{ id: 'rollout/s1', kind: 'rollout', service: 's1', title: 'The new version of shop_db waits to start' }, false],
  ] as const)
    t.equal(explains(listed(fields), { needs: ['db'] }, disturbances), isCause, JSON.stringify(fields))
})

t.test('each failed request is charged to one exception, and a client on a healthy host loses only a few', async (t) => {
  const journal = new Journal(() => 0)
  const requests = new RequestChecker(journal)
  const fail = (door: 'h1' | 'h2') => requests.failed({ door, errand: 'page', startMs: 1, endMs: 2, gapStartMs: 1, text: '' })
  journal.recordHost('app', 'h1')
  journal.disturb('host', 'h1')
  // A client of the failed host may lose any number of requests. Any other client may lose nine to the failover.
  for (let count = 0; count < 50; count++) fail('h1')
  for (let count = 0; count < 9; count++) fail('h2')
  t.same([...requests.failures.values()], [50, 9])
  t.throws(() => fail('h2'), /no exception covers/)
  // Once the shop has recovered, the fault excuses nothing.
  journal.declareCalm()
  t.throws(() => fail('h1'), /no exception covers/)
})

t.test('the alert of a failed move counts once, and must clear when the move succeeds', async (t) => {
  const journal = new Journal(() => 0)
  const move = { line: 'volume move shop_db-data --to h2', startMs: 0 }
  const check = () => findFalseAlarm([listed({ id: 'volume/shop_db-data/move' })], 'at the end', journal)
  // `checkExit` records a command's error code, or undefined for a success. `findFalseAlarm` describes an alert that no exception
  // tolerates, and `journal.uses` counts how often each exception was needed.
  t.match(checkExit(move, 'BUSY', journal), /failed with BUSY/)
  t.strictSame([check(), check(), ...journal.uses.values()], [undefined, undefined, 1])
  checkExit(move, undefined, journal)
  t.match(check(), /all is well, but/)
})

t.test('a command is overdue five minutes after the last repair', async (t) => {
  let nowMs = 0
  const journal = new Journal(() => nowMs)
  const isOverdueAt = (ms: number): boolean => {
    nowMs = ms
    return findOverdue([{ line: 'stack deploy', startMs: 0 }], journal) !== undefined
  }
  const repaired = journal.disturb('host', 'h1', 'power-cut')
  journal.disturb('db')
  t.notOk(isOverdueAt(400_000))
  repaired()
  t.same([700_000, 700_001].map(isOverdueAt), [false, true])
})

t.test('the commands that a message suggests are extracted verbatim', async (t) => {
  const advice = "run `skein volume bind '/my data' h1`, or `skein volume bind v h1 --empty`; see `skein doctor`"
  t.same(commandsIn(advice, 'volume bind'), [
    ['volume', 'bind', '/my data', 'h1'],
    ['volume', 'bind', 'v', 'h1', '--empty'],
  ])
})

t.test('the real drill shares no code with lib/', async (t) => {
  const checkersDir = join(projectDir, 'test/simulation/drill/checkers')
  const files = new Set([join(checkersDir, '..', 'real.ts'), ...readdirSync(checkersDir).map((name) => join(checkersDir, name))])
  for (const file of files)
    for (const [, path = ''] of readFileSync(file, 'utf8').matchAll(/(?:from |import\()'(\.[^']*|skein[^']*)'/g))
      files.add(join(dirname(file), path.replace(/\.js$/, '.ts')))
  t.same(
    [...files].filter((file) => !file.startsWith(join(projectDir, 'test'))),
    [],
  )
})

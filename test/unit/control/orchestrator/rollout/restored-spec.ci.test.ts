/**
 * Tests which spec a rollback restores. A write that needs new tasks, such as a new command, creates a version; other writes only
 * change settings. A rollback reverts what was written together with the abandoned version, but keeps settings that were changed
 * separately. Unless it is told to revert them, it also keeps that version's "guards": access rules on a route, such as `allow`. An
 * "open" route has none.
 *
 * `RolloutSimulation` simulates a cluster with the one service `sim.web`. The command `crashes` fails, which causes an automatic
 * rollback.
 */

import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { releaseLevel } from '../../../../../lib/base/version.js'
import { decode, encode } from '../../../../../lib/base/wire/codec.js'
import { requestedAbort, requestedRollback } from '../../../../../lib/control/orchestrator/index.js'
import type { ServiceSpec } from '../../../../../lib/model/spec/service.js'
import { guardWarnings } from '../../../../../lib/model/traffic/route-guards.js'
import { resolveServiceOps } from '../../../../../lib/protocol/store/resources/service/decide.js'
import { packRow, unpackRow } from '../../../../../lib/protocol/store/row-codec.js'
import { RolloutSimulation } from './simulation.js'

type Fields = Partial<ServiceSpec>
/**
 * A write of these fields, or a rollback to this version that reverts guards. `back` rolls back to the previous version, `abort` aborts the rollout,
 * and `settle` lets it finish.
 */
type Step = Fields | number | 'back' | 'abort' | 'settle'

function play(sim: RolloutSimulation, ...steps: readonly Step[]): RolloutSimulation {
  for (const step of steps) {
    const { tables, id, web } = sim
    if (step === 'settle') sim.run()
    else if (step === 'abort') sim.apply(...resolveServiceOps(tables, [requestedAbort(tables, web)]))
    else if (typeof step === 'object')
      sim.apply(...resolveServiceOps(tables, [{ op: 'service.update', id, spec: { ...web.spec, ...step } }]))
    else if (step === 'back') sim.apply(...resolveServiceOps(tables, [requestedRollback(tables, web, undefined)]))
    else sim.apply(...resolveServiceOps(tables, [requestedRollback(tables, web, step, { revertAccessRules: true })]))
  }
  return sim
}

const start = (first: Fields, level = releaseLevel) => new RolloutSimulation(first as never, { level })
const { task } = start({}).web.spec
const withCommand = (word: string) => ({ task: { ...task, command: [word] } })
const [v1, v2, v3, bad] = [withCommand('v1'), withCommand('v2'), withCommand('v3'), withCommand('crashes')]
const [host, allow] = ['a.test', ['10.0.0.0/8']]
const route = (options = {}) => ({ routes: [{ host, ...options }] })
const [open, guarded] = [route(), route({ allow })]
const twoHosts = (options = {}) => ({
  routes: [
    { host, ...options },
    { host: 'b.test', ...options },
  ],
})
/** Two routes of one host: `/` and `/admin`, with these options. */
const paths = (root: object, below: object) => ({
  routes: [
    { host, ...root },
    { host, path: '/admin', ...below },
  ],
})
const [admin, limited] = [paths({}, { allow }), route({ rateLimit: { requests: 5 } })]
const otherSettings = {
  drainMs: 5,
  priority: 1,
  labels: { a: '1' },
  mode: { replicas: 2 },
  dependsOn: [{ service: 'db', required: false }],
}
const reserved = { task: { ...v2.task, resources: { reserve: { cpus: 0.1 } } } }
const [onePort, twoPorts] = [{ ports: ['80:8080'] }, { ports: ['80:8080', '90:9090'] }]

/** The first spec, the steps, and the fields that then differ from the first spec. */
const cases: Readonly<Record<string, readonly [Fields, readonly Step[], Fields]>> = {
  'a later guard stays': [open, [v2, guarded, 'back'], guarded],
  'a later guard outlasts a failure': [open, [bad, guarded, 'settle'], guarded],
  'other later settings stay': [{}, [v2, otherSettings, 'abort'], otherSettings],
  'settings of the same write go back, except guards': [open, [{ ...v2, ...otherSettings, ...guarded }, 'back'], guarded],
  'a guard of the same write goes back on request': [open, [{ ...v2, ...guarded }, 1], {}],
  'a failure leaves the guard of the same write': [open, [{ ...bad, ...route({ allow, compress: true }) }, 'settle'], guarded],
  'a failure brings a removed guard back': [guarded, [{ ...bad, ...open }, 'settle'], {}],
  'a guarded path does not fall to an open route': [open, [{ ...v2, ...admin }, 'abort'], admin],
  'a path that an abort returns gets the later guard above it': [
    paths({}, {}),
    [{ ...v2, ...open }, guarded, 'abort'],
    paths({ allow }, { allow }),
  ],
  'a path that a rollback returns gets the later guard above it': [
    paths({}, {}),
    [{ ...v2, ...open }, guarded, 'back'],
    paths({ allow }, { allow }),
  ],
  'a path that was open below a guard returns open': [paths({ allow }, {}), [{ ...v2, ...guarded }, 'abort'], {}],
  'a path that stays gets no outdated guard': [
    route({ deny: ['10.1.0.0/16'] }),
    [{ ...v2, ...paths({ deny: ['10.2.0.0/16'] }, { allow }) }, 'abort'],
    paths({ deny: ['10.2.0.0/16'] }, { deny: ['10.2.0.0/16'], allow }),
  ],
  'a renamed host returns with the later guard': [
    open,
    [{ ...v2, ...route({ host: 'b.test' }) }, route({ host: 'b.test', allow }), 'abort'],
    twoHosts({ allow }),
  ],
  'every path of a renamed host gets the guard': [
    paths({}, {}),
    [{ ...v2, ...route({ host: 'b.test', allow }) }, 'abort'],
    paths({ allow }, { allow }),
  ],
  'a failure leaves a rate limit': [open, [{ ...bad, ...limited }, 'settle'], limited],
  'a removed guard stays removed': [guarded, [v2, open, 'abort'], open],
  'a removed route stays removed': [twoHosts(), [v2, open, 'back'], open],
  'the target goes back under a later guard': [
    route({ port: 81 }),
    [{ ...v2, ...route({ port: 82 }) }, route({ port: 82, allow }), 'back'],
    route({ port: 81, allow }),
  ],
  'a later route follows the target': [
    route({ port: 81 }),
    [{ ...v2, ...route({ port: 82 }) }, twoHosts({ port: 82 }), 'back'],
    twoHosts({ port: 81 }),
  ],
  'a republished port follows the target, and stays first': [
    twoPorts,
    [{ ...v2, ports: ['80:8081', '90:9090'] }, { ports: ['81:8081', '90:9090'] }, 'back'],
    {
      ports: [
        { published: 81, target: 8080 },
        { published: 90, target: 9090 },
      ],
    },
  ],
  'an added port stays, although it made a version': [onePort, [v2, 'settle', twoPorts, 'settle', 'back'], twoPorts],
  'a first route stays': [{}, [bad, guarded, 'settle'], guarded],
  'an added port goes if it is the whole version': [onePort, [twoPorts, { drainMs: 5 }, 'back'], { drainMs: 5 }],
  'an aborted port does not return': [onePort, [v2, 'settle', twoPorts, 'abort', 1], {}],
  'a new target alone is a version': [onePort, [v2, 'settle', { ports: ['80:8081'] }, 'back'], v2],
  'a second rollback undoes the first': [
    open,
    [{ ...v2, drainMs: 5 }, 'settle', 'back', 'settle', guarded, 'back'],
    { ...v2, ...guarded, drainMs: 5 },
  ],
  'a setting returns to its last value of its own': [{}, [v2, { drainMs: 5 }, { ...v3, drainMs: 6 }, 1], { drainMs: 5 }],
  'the canary setting goes back': [
    open,
    [v2, { update: { delayMs: 5, canary: { percent: 5 } } }, 'back'],
    { update: { delayMs: 5 } },
  ],
  'only a setting that does not fit is lost': [
    open,
    [reserved, { ...guarded, drainMs: 5, autoscale: { min: 1, max: 2, cpu: 50 } }, 'abort'],
    { ...guarded, drainMs: 5 },
  ],
}

for (const [name, [first, steps, expected]] of Object.entries(cases))
  t.test(name, async (t) => {
    const sim = start(first)
    const { spec } = sim.web
    t.strictSame(play(sim, ...steps).web.spec, { ...spec, ...expected })
  })

t.test('a backup schedule that was added later survives a rollback', async (t) => {
  const mounts = [{ type: 'volume', source: 'data', target: '/data' }] as const
  const backup = { cron: '0 3 * * *' }
  const sim = play(start({}), { task: { image: 'db:1', mounts } }, { task: { image: 'db:2', mounts } }, { backup }, 2)
  t.match(sim.web.spec, { task: { image: 'db:1' }, backup })
  t.notOk(play(sim, 1).web.spec.backup, 'unless the version has no data')
})

t.test('a route that another service has taken blocks a requested rollback, but not an automatic one', async (t) => {
  const sim = play(start(twoHosts()), { ...bad, ...guarded })
  const spec = { name: 'other', task, routes: [{ host: 'b.test' }] }
  sim.apply(...resolveServiceOps(sim.tables, [{ op: 'service.create', id: 'other0000000', spec }]))
  t.throws(() => play(sim, 'back'), { message: /cannot be restored.*taken/ })
  t.strictSame([sim.run().serving, sim.web.spec.routes], [['v1'], guarded.routes])
})

t.test('below feature level 6 no extra state is stored, and access rules and the replica count are kept', async (t) => {
  const sim = play(start(open, 5), v2, { ...guarded, ...otherSettings }, 'back')
  t.notMatch(JSON.stringify(sim.web), /lasting|isTracked/)
  t.strictSame(sim.web.spec, { ...start(guarded).web.spec, mode: otherSettings.mode })
})

t.test('the record of separately changed settings stays small, and survives a snapshot', async (t) => {
  const sim = play(start({}), v2)
  for (let count = 0; count < 50; count++) play(sim, { labels: { [`n${count}`]: '' } })
  // `lasting` lists the separately changed settings, which survive a rollback.
  t.strictSame(sim.web.lasting, [{ path: ['labels', 'n49'], specVersion: 2 }])
  for (const row of sim.tables.rows())
    if (row.kind === 'service') t.strictSame(unpackRow(decode(encode(packRow(row)), 1 << 20), 'row'), row)
})

t.test('a warning names each access rule that no longer covers its requests', async (t) => {
  const warnings = (was: Fields, now: Fields) => guardWarnings({ name: 'web', ...v1, ...was }, { name: 'web', ...v1, ...now })
  t.strictSame(warnings(admin, open), ['web: the guard allow comes off route a.test/admin'])
  t.match(warnings(guarded, route({ host: 'old.test' })), [/old.test\/ returns without a guard/])
  t.match(warnings(guarded, route({ allow: ['0.0.0.0/0'] })), [/allow of route a.test\/ changes/])
  t.strictSame([warnings(guarded, {}), warnings(open, guarded), warnings(guarded, guarded)], [[], [], []])
})

t.test('a rollback restores the version, plus every later write that created no version', async () => {
  // The model writes a spec as a list of numbers: the version, followed by seven settings, in which 0 means unset.
  const fieldsOf = ([version, a, b, deny, bytes, drainMs = 0, port, second]: readonly number[]) => ({
    ...withCommand(`v${version}`),
    labels: { always: '', ...(a && { a: `${a}` }), ...(b && { b: `${b}` }) },
    routes: [
      { host, ...(deny && { deny: [`10.0.0.${deny}`] }), ...(bytes && { bodyBytesMax: bytes }) },
      ...(second === 1 ? [{ host: 'b.test' }] : []),
    ],
    ports: [{ name: 'http', ...(port && { published: 8000 + port }) }],
    drainMs,
  })
  // A step is an action, the index of a setting, and its value. `set` changes only the setting, and `deploy` also creates a
  // version.
  const step = fc.tuple(fc.constantFrom('set', 'set', 'deploy', 'back'), fc.integer({ min: 1, max: 7 }), fc.nat(2))
  const property = fc.property(fc.array(step, { maxLength: 20, size: 'max' }), (steps) => {
    let now = [1, 0, 0, 0, 0, 0, 0, 0]
    const sim = start(fieldsOf(now))
    // What a rollback to each earlier version should restore. A `set` changes all of them.
    const earlier: number[][] = []
    for (const [action, index, drawn] of steps) {
      const value = index === 7 ? drawn % 2 : drawn
      if (action === 'back' && earlier.length > 0) {
        const to = Math.max(1, earlier.length - (index % 5))
        earlier.push(now)
        now = [...(earlier[to - 1] ?? [])]
        const { spec } = play(sim, to).web
        assert.deepEqual(spec, { ...spec, ...fieldsOf(now) })
        continue
      }
      if (action === 'deploy') now = [earlier.push(now) + 1, ...now.slice(1)]
      else if (now[index] !== value) for (const each of earlier) each[index] = value
      now[index] = value
      play(sim, fieldsOf(now))
    }
  })
  await fc.assert(property, { seed: 1, numRuns: 100 })
})

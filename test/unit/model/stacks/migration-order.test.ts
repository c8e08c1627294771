/**
 * Tests how a stack deploy orders its service updates around migrations. A migration is a job that other services await with
 * `service_completed_successfully`. Their new specs are "held" until it has completed.
 */
import { ok } from 'node:assert'
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import { withChangesOnTop } from '../../../../lib/model/stacks/held-spec.js'
import { ReleasePlanner } from '../../../../lib/model/stacks/release-planner.js'
import { type IntendedService, isMigrationStep, type ReleaseIntent } from '../../../../lib/model/stacks/release-run.js'

const job = { mode: { job: { completions: 1 } } }
const cron = { mode: { ...job.mode, schedule: { cron: '@daily' } } }
const after = (...names: string[]) => ({
  dependsOn: names.map((service) => ({ service, condition: 'service_completed_successfully' as const })),
})

/** `keep` is an unchanged service. `retry` is one whose unchanged spec is written again, to restart it after a failure. */
type Kind = 'new' | 'changed' | 'keep' | 'retry'

function serviceOf(name: string, kind: Kind, fields: Partial<ServiceSpec> = {}): IntendedService {
  const spec = { name, task: { image: 'app' }, ...fields }
  const found = { id: name, version: 1, specVersion: 1, spec, ports: [], replicas: 1, isRolling: false }
  return kind === 'keep' || kind === 'retry'
    ? { name, action: kind, found }
    : { name, action: 'write', spec, ...(kind === 'changed' && { found }) }
}

function stepsOf(services: readonly IntendedService[], more: Partial<ReleaseIntent> = {}) {
  const intent = {
    services,
    inherited: [],
    isDetached: false,
    isRollback: false,
    awaitsMigrations: true as const,
  }
  return new ReleasePlanner({ ...intent, ...more }).steps()
}

/** The planned steps as text: a name is a write of that service, and `[name]` is a wait for that migration. */
const outline = (...args: Parameters<typeof stepsOf>): string =>
  stepsOf(...args)
    .flatMap((step) => ('name' in step ? step.name : isMigrationStep(step) ? `[${step.names}]` : []))
    .join(' ')

t.test('changed services are written after their migrations, except in a detached deploy', async (t) => {
  const shop = (kind: Kind) => [
    serviceOf('m', kind, job),
    serviceOf('web', kind, after('m')),
    serviceOf('cron', kind, { ...cron, ...after('m') }),
    serviceOf('front', 'new', { dependsOn: ['web'] }),
    serviceOf('other', kind),
  ]
  t.equal(outline(shop('changed')), 'm other [m] web cron front')
  t.equal(outline(shop('new')), 'm web cron front other', 'a first deploy creates every service')
  // A detached deploy holds back only scheduled jobs.
  t.equal(outline(shop('changed'), { isDetached: true }), 'm web front other [m] cron')
  t.equal(outline(shop('changed'), { isRollback: true }), 'm other [m] web cron front')
  const report = serviceOf('report', 'changed', { ...cron, dependsOn: ['web'] })
  t.equal(outline([report, serviceOf('web', 'changed')]), 'web [] report', 'a scheduled job waits until its dependencies work')
  const chain = [
    serviceOf('a', 'keep', job),
    serviceOf('b', 'changed', { ...job, ...after('a') }),
    serviceOf('web', 'changed', after('b')),
  ]
  t.equal(outline(chain), '[a] b [b] web')
  t.equal(
    outline([serviceOf('m', 'changed', cron), serviceOf('web', 'changed', after('m'))]),
    'm web',
    'a scheduled job is no migration',
  )
})

t.test('in any graph, each service is written once, and an existing one only after all its migrations', async () => {
  for (let seed = 1; seed <= 2_000; seed++) {
    const random = seededRandom(seed)
    const below = (count: number) => Math.floor(random() * count)
    const needs = new Map<string, ReadonlySet<string>>()
    const services: IntendedService[] = []
    for (let at = below(8); at >= 0; at--) {
      const edges = services.filter(() => below(3) === 0).map(({ name }) => ({ service: name, isMigration: below(2) === 0 }))
      const dependsOn = edges.flatMap(({ service, isMigration }) => (isMigration ? after(service).dependsOn : [{ service }]))
      needs.set(
        `s${at}`,
        new Set(edges.flatMap(({ service, isMigration }) => [...(needs.get(service) ?? []), ...(isMigration ? [service] : [])])),
      )
      services.push(
        serviceOf(`s${at}`, (['new', 'changed', 'changed', 'keep', 'retry'] as const)[below(5)] ?? 'new', { dependsOn }),
      )
    }
    const steps = stepsOf(services)
    const writeOf = (name: string) => steps.findIndex((step) => 'name' in step && step.name === name)
    for (const { name, action, found } of services) {
      ok(
        steps.filter((step) => 'name' in step && step.name === name).length === (action === 'keep' ? 0 : 1),
        `seed ${seed}: ${name}`,
      )
      for (const migration of action === 'write' && found ? (needs.get(name) ?? []) : []) {
        const waitAt = steps.findIndex((step) => isMigrationStep(step) && step.names.includes(migration))
        ok(writeOf(migration) < waitAt && waitAt < writeOf(name), `seed ${seed}: ${name} after ${migration}`)
      }
    }
  }
})

t.test('changes that an operator makes meanwhile are merged into a held spec, and win conflicts', async (t) => {
  const spec = (task: object, more = {}) => ({ name: 'web', task: { image: 'app:1', ...task }, ...more }) as ServiceSpec
  const built = { image: 'app:2', localImage: { ids: { a: '2' } } }
  // Columns: the deploy's held spec, the spec after the operator's change, the expected merge, and the deploy's fields that lose.
  // Both sides started from `spec({})`.
  for (const [held, now, merged, overridden] of [
    [spec(built), spec({}, { mode: { replicas: 3 } }), spec(built, { mode: { replicas: 3 } }), []],
    [spec({ env: { A: '1' } }), spec({ env: { B: '2' } }), spec({ env: { A: '1', B: '2' } }), []],
    [spec(built), spec({ image: 'app:hotfix' }), spec({ image: 'app:hotfix' }), ['task.image']],
  ] as const)
    t.strictSame(withChangesOnTop(held, spec({}), now), { spec: merged, overridden })
})

t.test("an operator's routes are merged into a held spec without a way around its new access rules", async (t) => {
  const spec = (routes: readonly object[]) => ({ name: 'web', task: { image: 'app' }, routes }) as ServiceSpec
  const [site, www, office] = [{ host: 'a.test' }, { host: 'www.a.test' }, { allow: ['10.0.0.0/8'] }]
  const [locked, admin] = [
    { ...site, ...office },
    { path: '/admin', ...office },
  ]
  const stripped = { ...www, path: '/shop', stripPath: true }
  const login = { basicAuth: { users: 'users' }, tls: 'auto' }
  // Columns: the deploy's routes, the operator's routes, and the expected merge. Both sides started from `[site]`.
  for (const [held, now, merged] of [
    [
      [{ ...site, ...login }],
      [site, www],
      [
        { ...site, ...login },
        { ...www, ...login },
      ],
    ],
    [[locked], [site, www], [locked, { ...www, ...office }]],
    [
      [locked, { host: 'b.test' }],
      [site, www],
      [locked, { host: 'b.test' }, { ...www, ...office }],
    ],
    [[locked], [site, { ...site, path: '/api' }], [locked, { ...site, path: '/api', ...office }]],
    [
      [{ ...www, ...office }],
      [{ ...site, port: 81 }],
      [
        { ...www, ...office },
        { ...locked, port: 81 },
      ],
    ],
    [
      [site, { ...site, ...admin }],
      [site, stripped],
      [site, { ...site, ...admin }, { ...stripped, ...office }],
    ],
    [[locked], [www], [{ ...www, ...office }]],
    [[locked], [{ ...site, port: 81 }], [{ ...locked, port: 81 }]],
    [[locked], [{ ...site, allow: ['192.0.2.0/24'] }], [{ ...site, allow: ['192.0.2.0/24'] }]],
    [
      [site, { ...site, ...admin }],
      [site, www],
      [site, { ...site, ...admin }, www, { ...www, ...admin }],
    ],
  ] as const)
    t.strictSame(withChangesOnTop(spec(held), spec([site]), spec(now)).spec.routes, merged)
})

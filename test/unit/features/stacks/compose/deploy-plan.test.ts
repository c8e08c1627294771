/**
 * Tests `deployPlan`, which compares a stack's desired services with the cluster's, and sorts them into create, update, unchanged
 * and remove. A name is `taken` if a service outside the stack has it.
 */
import t from 'tap'
import { deployPlan, namespaceLabel } from '../../../../../lib/features/stacks/compose/index.js'
import type { ServiceSpec } from '../../../../../lib/model/spec/service.js'

const spec = (name: string, more: Partial<ServiceSpec> = {}, stack = 'shop'): ServiceSpec => ({
  name,
  labels: { [namespaceLabel]: stack },
  task: { command: ['x'] },
  ...more,
})
const service = (inputSpec: ServiceSpec) => ({ name: inputSpec.name, spec: inputSpec })
const names = (plan: ReturnType<typeof deployPlan>) => ({
  create: plan.create.map(({ name }) => name),
  update: plan.update.map(({ spec: { name } }) => name),
  unchanged: plan.unchanged.map(({ name }) => name),
  remove: plan.remove.map(({ name }) => name),
  taken: plan.taken.map(({ name }) => name),
})

const current = [
  service(spec('shop_same')),
  service(spec('shop_changed')),
  service(spec('shop_gone')),
  service(spec('other_gone', {}, 'other')),
]
const desired = { name: 'shop', services: [spec('shop_same'), spec('shop_changed', { mode: { replicas: 2 } }), spec('shop_new')] }

t.test('creates what is new, updates what differs, leaves what is equal, and keeps what the file no longer names', (t) => {
  const plan = deployPlan(current, desired)
  t.strictSame(names(plan), { create: ['shop_new'], update: ['shop_changed'], unchanged: ['shop_same'], remove: [], taken: [] })
  t.equal(plan.update[0]?.current, current[1])
  t.end()
})

t.test('with prune it removes what the file no longer names, of this stack only', (t) => {
  t.strictSame(names(deployPlan(current, desired, { prune: true })).remove, ['shop_gone'])
  t.end()
})

t.test('a default written out is no change, and neither is the order of keys', (t) => {
  const short = spec('shop_a', { task: { command: ['x'], env: { A: '1', B: '2' } } })
  const long = spec('shop_a', {
    restart: { when: 'any' },
    mode: { replicas: 1 },
    task: { env: { B: '2', A: '1' }, driver: 'process', stopGraceMs: 10_000, command: ['x'] },
  })
  t.strictSame(names(deployPlan([service(short)], { name: 'shop', services: [long] })).unchanged, ['shop_a'])
  t.end()
})

t.test('a file that omits replicas keeps the current count, also in an update', (t) => {
  const scaled = [service(spec('shop_a', { mode: { replicas: 4 } }))]
  t.strictSame(names(deployPlan(scaled, { name: 'shop', services: [spec('shop_a')] })).unchanged, ['shop_a'])
  const changed = spec('shop_a', { task: { command: ['y'] } })
  t.match(deployPlan(scaled, { name: 'shop', services: [changed] }).update, [
    { spec: { mode: { replicas: 4 }, task: changed.task } },
  ])
  const explicit = spec('shop_a', { mode: { replicas: 1 } })
  t.match(deployPlan(scaled, { name: 'shop', services: [explicit] }).update, [{ spec: { mode: { replicas: 1 } } }])
  t.end()
})

t.test('reordering an unordered list is no change, and an update keeps the current order', (t) => {
  const inOrder = (networks: readonly string[], command = 'x'): ServiceSpec =>
    spec('shop_a', {
      task: {
        command: [command],
        networks,
        secrets: networks,
        configs: networks.map((config) => ({ config, target: `/${config}` })),
      },
      placement: { constraints: networks.map((each) => `node.labels.${each} == 1`) },
    })
  const before = [service(inOrder(['front', 'back']))]
  const deployed = (inputSpec: ServiceSpec) => deployPlan(before, { name: 'shop', services: [inputSpec] })
  t.strictSame(names(deployed(inOrder(['back', 'front']))).unchanged, ['shop_a'])
  t.strictSame(deployed(inOrder(['back', 'front'], 'y')).update[0]?.spec, inOrder(['front', 'back'], 'y'))
  t.strictSame(names(deployed(inOrder(['back']))).update, ['shop_a'])
  t.end()
})

t.test('with prune a service that the file leaves out for its profile stays', (t) => {
  const plan = deployPlan(current, { ...desired, leftOut: ['shop_gone'] }, { prune: true })
  t.strictSame(names(plan).remove, [])
  t.end()
})

t.test('a name held by a service outside the stack is taken, not updated', (t) => {
  for (const holder of [spec('shop_a', {}, 'other'), spec('shop_a', { labels: {} })]) {
    const plan = names(deployPlan([service(holder)], { name: 'shop', services: [spec('shop_a')] }, { prune: true }))
    t.strictSame(plan, { create: [], update: [], unchanged: [], remove: [], taken: ['shop_a'] })
  }
  t.end()
})

t.test('planning again after a plan was applied finds nothing to do', (t) => {
  const after = [...desired.services.map(service)]
  t.match(names(deployPlan(after, desired, { prune: true })), { create: [], update: [], remove: [], taken: [] })
  t.end()
})

/**
 * Tests the rule for the members of clustered software: a planned stop takes one at a time, and only while the others work.
 * `Group` runs services on four simulated nodes. A task's command is its version, and those that begin with `bad` never start.
 */

import t from 'tap'
import { awaitsPredecessor, drainOps, scaleDownWarnings } from '../../../../lib/control/orchestrator/index.js'
import { dryRun } from '../../../../lib/control/orchestrator/rollout/dry-run.js'
import { isServing } from '../../../../lib/control/orchestrator/task-predicates.js'
import { groupSuggestions } from '../../../../lib/features/stacks/routing/group-notes.js'
import { planLines } from '../../../../lib/frontends/cli/print/plan-text.js'
import { describeLocation } from '../../../../lib/model/data/outcome-messages.js'
import { storageLocationsOf } from '../../../../lib/model/data/storage-locations.js'
import { groupsOf } from '../../../../lib/model/routed/groups.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'
import { BenchCluster, type ServiceShape, specOf } from '../../../unit/control/orchestrator/bench-cluster.js'
import { createRouted, engineNode, report } from './support.js'

const labels = { [stackLabel]: 's' }
const volume = (source: string) => [{ type: 'volume', source, target: '/data' } as const]
const db = { replicas: 3, placement: { maxPerNode: 1 }, task: { image: 'db', mounts: volume('db-{{.Task.Slot}}') } }
const etcd = (name: string, more = {}) => ({ labels, task: { image: 'etcd', mounts: volume(`data-${name}`) }, ...more })
const layouts = { replicas: { db }, services: { s_a: etcd('a'), s_b: etcd('b'), s_c: etcd('c') } }
const unlisted = (name: string) => ({ labels, task: { image: 'pg', mounts: volume(`data-${name}`) } })

class Group extends BenchCluster {
  readonly #shapes: Readonly<Record<string, ServiceShape>>
  /** The fewest members that have served at once since the last `deploy`. */
  fewest = 0

  constructor(shapes: Readonly<Record<string, ServiceShape>>) {
    super()
    this.#shapes = shapes
    createRouted(this, 'net', '10.1.0.0/20')
    for (const node of this.nodes(4, engineNode)) report(this, node)
    for (const name of Object.keys(shapes)) this.service(name, this.#shapeOf(name, 'v1'))
    this.run()
  }

  deploy(version: string, more: ServiceShape = {}, names = Object.keys(this.#shapes)): this {
    for (const name of names) this.update(this.of(name).id, this.#shapeOf(name, version, more))
    this.fewest = this.serving.length
    return this
  }

  /** Tasks take one step each second. */
  run(seconds = 100): this {
    for (let left = seconds; left > 0; left--, this.nowMs += 1_000) {
      this.plan()
      this.fewest = Math.min(this.fewest, this.serving.length)
      for (const task of [...this.tables.tasks()])
        if (this.versionOf(task).startsWith('bad') && task.desired === 'running' && task.node && task.observed !== 'starting')
          this.observe(task, 'starting')
      this.obey((task) => !(this.versionOf(task).startsWith('bad') && task.desired === 'running'))
    }
    return this
  }

  /** The tasks that serve on nodes that are up, without those of the service `app`. */
  get serving() {
    const app = this.tables.serviceByName('app', undefined)?.id
    const isUp = (node = '') => this.tables.node(node)?.state === 'ready'
    return [...this.tables.tasks()].filter((task) => isServing(task) && isUp(task.node) && task.service !== app)
  }

  get versions() {
    return this.serving.map((task) => this.versionOf(task)).sort()
  }

  of(name: string) {
    return this.tables.serviceByName(name, undefined)!
  }

  versionOf({ service, specVersion }: { service: string; specVersion: number }): string {
    return this.tables.spec(service, specVersion)?.task.command[0] ?? ''
  }

  #shapeOf(name: string, version: string, more: ServiceShape = {}): ServiceShape {
    const shape = { ...this.#shapes[name], ...more }
    return { ...shape, task: { networks: ['net'], ...shape.task, command: [version] } }
  }
}

for (const [layout, shapes] of Object.entries(layouts)) {
  const names = Object.keys(shapes)

  for (const update of [{}, { parallelism: 0 }])
    t.test(`${layout}: an update with ${JSON.stringify(update)} stops one member at a time`, async (t) => {
      const group = new Group(shapes).deploy('v2', { update }).run()
      t.strictSame([group.fewest, group.versions], [2, ['v2', 'v2', 'v2']])
    })

  t.test(`${layout}: with a host down, an update stops nothing and holds no dependent back, and then finishes`, async (t) => {
    const group = new Group({ ...shapes, app: { task: { image: 'app' }, dependsOn: names } })
    const node = group.serving.at(-1)?.node ?? ''
    group.nodeState(node, 'down')
    group.run(30).deploy('v2').run(200)
    t.strictSame([group.fewest, group.versions], [2, ['v1', 'v1']])
    for (const name of names)
      t.match(group.of(name).rollout, {
        phase: 'updating',
        reason: /waits for the member .*down with its node.*x-skein-min-running/,
      })
    t.equal(group.of('app').rollout?.phase, 'completed')
    group.nodeState(node, 'ready')
    t.strictSame([group.run().versions, group.fewest], [['v2', 'v2', 'v2'], 2])
  })

  t.test(`${layout}: an update takes no second member from a host that is shutting down`, async (t) => {
    const group = new Group(shapes)
    const id = group.serving.at(-1)?.node ?? ''
    group.apply({ op: 'node.shutdown', id, isShuttingDown: true })
    group.deploy('bad').run(10)
    group.nodeState(id, 'down')
    t.equal(group.run(10).fewest, 2)
  })

  t.test(`${layout}: a budget of 0 overrides the wait`, async (t) => {
    const group = new Group(shapes)
    group.nodeState(group.serving[0]?.node ?? '', 'down')
    group.run(30).deploy('v2').run()
    group.deploy('v2', { availability: { minRunning: 0 }, update: { parallelism: 0 } }).run()
    t.strictSame([group.fewest, group.versions], [0, ['v2', 'v2']])
  })

  t.test(`${layout}: a broken version on all members is replaced by a good one`, async (t) => {
    const group = new Group(shapes)
    group.deploy('bad', { availability: { minRunning: 0 }, update: { parallelism: 0, onFailure: 'pause' } }).run()
    t.strictSame(group.versions, [])
    t.strictSame(group.deploy('v3').run().versions, ['v3', 'v3', 'v3'])
  })

  t.test(`${layout}: a bad version and its rollback keep the majority`, async (t) => {
    const group = new Group(shapes).deploy('bad').run(300)
    t.strictSame([group.fewest, group.versions], [2, ['v1', 'v1', 'v1']])
  })

  t.test(`${layout}: members that run but are not ready are replaced at once`, async (t) => {
    const group = new Group(shapes)
    const reason = { code: 'not-ready', detail: 'no quorum' } as const
    group.apply({
      op: 'tasks.observe',
      updates: group.serving.map(({ handle }) => ({ task: handle, state: 'running', message: '', reason })),
    })
    t.strictSame(group.deploy('bad').run(30).versions, [])
  })
}

t.test('a member that fails its check while the others elect a leader is not taken for down', async (t) => {
  const group = new Group(layouts.services).deploy('bad').run(5)
  const reason = { code: 'not-ready', detail: 'no leader' } as const
  group.apply({
    op: 'tasks.observe',
    updates: group.serving.map(({ handle }) => ({ task: handle, state: 'running', message: '', reason })),
  })
  t.strictSame(group.run(5).versions, ['v1', 'v1'])
})

t.test('a member that is down gets the fix, although it depends on members that wait for it', async (t) => {
  const group = new Group({ ...layouts.services, s_b: etcd('b', { dependsOn: ['s_a'] }), s_c: etcd('c', { dependsOn: ['s_b'] }) })
  group.deploy('bad', { update: { onFailure: 'pause' } }, ['s_c']).run()
  group.deploy('v2').run()
  t.strictSame([group.fewest, group.versions], [2, ['v2', 'v2', 'v2']])
})

t.test('with the majority down, the last member goes on only if no other can come to work', async (t) => {
  const group = new Group(layouts.replicas)
  for (const { node = '' } of group.serving.slice(1)) group.nodeState(node, 'down')
  t.strictSame(group.run(30).deploy('v2').run().versions, ['v2'])
})

t.test('a drain waits for a member that is down, until its timeout', async (t) => {
  const group = new Group({ db: { replicas: 3, placement: { maxPerNode: 1 }, task: { image: 'nats' } } })
  const [lost = '', drained = ''] = group.serving.map(({ node }) => node)
  const spare = [...group.tables.nodes()].find(({ id }) => !group.serving.some(({ node }) => node === id))
  for (const id of [lost, spare?.id ?? '']) group.nodeState(id, 'down')
  group
    .run(30)
    .apply(
      { op: 'node.update', id: drained, availability: 'drain' },
      ...drainOps(group.tables.node(drained)!, undefined, undefined),
    )
  t.equal(group.run(20).serving.length, 2)
  group.nowMs += 3_600_000
  t.equal(group.run(10).serving.length, 1)
})

t.test('other services update without waiting for each other', async (t) => {
  const plain = (name: string) => ({ ...etcd(name), task: { image: 'app', mounts: volume(`data-${name}`) } })
  t.equal(new Group({ s_a: plain('a'), s_b: plain('b') }).deploy('v2').run().fewest, 0)
})

t.test('a successor that waits for the node of its predecessor does not lack a node', async (t) => {
  const group = new Group(layouts.replicas)
  group.nodeState(group.serving[2]?.node ?? '', 'down')
  const pending = [...group.run(30).deploy('v2').run().tables.tasks()].filter(
    ({ node, desired }) => !node && desired !== 'shutdown',
  )
  t.strictSame(Object.fromEntries(pending.map((task) => [task.slot, awaitsPredecessor(group.tables, task)])), {
    1: true,
    2: true,
    3: false,
  })
})

t.test('a scale-down keeps the lowest members that work, and warns if one is missing', async (t) => {
  const named = {
    replicas: 6,
    task: { image: 'db', container: { hostname: 'db-{{.Task.Slot}}' }, mounts: volume('db-{{.Task.Slot}}') },
  }
  const group = new Group({ db: named })
  const scale = (replicas: number) => {
    const warnings = scaleDownWarnings(group.deploy('v1', { replicas }).tables, group.of('db'), group.nowMs)
    return [warnings, group.run().serving.map(({ slot }) => slot)]
  }
  t.strictSame(scale(4), [[], [1, 2, 3, 4]])
  group.nodeState(group.serving[1]?.node ?? '', 'down')
  t.match(scale(3), [[/keeps db-1, db-3, db-4, because db-2 does not work/], [1, 3, 4]])
})

t.test('the plan of an update shows the wait for a member that is down', async (t) => {
  const group = new Group({ db })
  const plan = (): string => {
    const { spec } = group.of('db')
    const options = { version: group.tables.version, nowMs: group.nowMs, missing: 'refuse' } as const
    const steps = dryRun(group.tables.rows(), [{ ...spec, task: { ...spec.task, command: ['v2'] } }], options)
    for (let next = steps.next(); ; next = steps.next()) if (next.done) return next.value.flatMap(planLines).join('\n')
  }
  t.notMatch(plan(), /waits/)
  group.nodeState(group.serving[1]?.node ?? '', 'down')
  group.run(30)
  t.match(plan(), /waits for the member db\.2, which is down/)
})

t.test('which services form groups', async (t) => {
  const on = (name: string, shape: ServiceShape, networks = ['net']): ServiceSpec =>
    specOf(name, { labels, ...shape, task: { ...shape.task, networks } })
  const mongo = { task: { image: 'base', command: ['sh', '-c', 'prepare; exec "$0" "$@"', 'mongod', '--replSet', 'rs0'] } }
  const specs = [
    on('s_volumes', db),
    on('s_names', { replicas: 2, task: { image: 'app', container: { hostname: 'app-{{ .Task.Slot }}' } } }),
    on('s_mongo1', mongo),
    on('s_mongo2', mongo),
    on('s_mongo-init', mongo),
    on('s_web', { replicas: 3, task: { image: 'app', mounts: volume('shared') } }),
    on('s_lone', { task: { image: 'etcd' } }),
    on('s_unrouted', db, ['local']),
  ]
  t.strictSame(
    groupsOf(specs, ['net']).map((group) => group.map(({ name }) => name)),
    [['s_volumes'], ['s_names'], ['s_mongo1', 's_mongo2']],
  )
})

t.test("a message about a member's data names its own volume", async (t) => {
  const group = new Group(layouts.replicas)
  const spec = group.tables.spec(group.of('db').id, 1)!
  t.match(storageLocationsOf(spec, [], { service: 'db', slot: 2 }).map(describeLocation), ['the volume db-2 at /data'])
})

t.test('a helper with the same image that has finished is no member', async (t) => {
  const group = new Group({ s_a: etcd('a'), s_topics: etcd('topics', { restart: { when: 'none' } }) })
  group.observe(group.tasks(group.of('s_topics').id)[0]!, 'complete')
  t.strictSame(group.deploy('v2', {}, ['s_a']).run().versions, ['v2'])
})

t.test('the drain of a global member waits for one that is down, and for another drain', async (t) => {
  const drain = (group: Group, ...ids: string[]) => {
    for (const id of ids)
      group.apply({ op: 'node.update', id, availability: 'drain' }, ...drainOps(group.tables.node(id)!, undefined, undefined))
  }
  const shapes = { db: { mode: 'global', task: { image: 'etcd' } } } as const
  const [one, other] = [new Group(shapes), new Group(shapes)]
  const [first = '', second = ''] = one.serving.map(({ node }) => node)
  one.nodeState(first, 'down')
  drain(one, second)
  t.equal(one.run(20).serving.length, 3)
  drain(other, first, second)
  t.strictSame([other.run(1).serving.length, other.run(10).serving.length], [3, 2])
})

t.test('neither new slots nor a stopped set count as a lost majority', async (t) => {
  const update = { parallelism: 0 }
  t.ok(new Group({ db: { ...db, placement: {} } }).deploy('bad', { replicas: 7, update }).run(30).fewest >= 2)
  const set = { labels, replicas: 3, placement: { maxPerNode: 1 }, task: { image: 'etcd' } }
  const group = new Group({ s_a: set, s_b: set })
  group.apply({ op: 'service.stop', id: group.of('s_b').id, by: 'test' })
  group.run(10).deploy('v2', { update }, ['s_a']).run()
  t.strictSame([group.fewest, group.versions], [2, ['v2', 'v2', 'v2']])
})

t.test('members stay a group while they change to an image with an unknown name', async (t) => {
  const group = new Group(layouts.services).deploy('v2', { task: { image: 'custom' } }).run()
  t.strictSame([group.fewest, group.versions], [2, ['v2', 'v2', 'v2']])
})

t.test('a scale-down does not keep a member that has just crashed', async (t) => {
  const group = new Group(layouts.replicas)
  group.observe(group.serving[0]!, 'failed')
  t.strictSame(
    group
      .run(20)
      .deploy('v1', { replicas: 1 })
      .run()
      .serving.map(({ slot }) => slot),
    [2],
  )
})

t.test('a declared group stops one member at a time, on any network, from the deploy that declares it', async (t) => {
  for (const networks of [['net'], []])
    for (const [more, fewest] of [
      [{}, 0],
      [{ group: 'pg' }, 2],
    ] as const) {
      const member = (name: string) => ({ labels, task: { ...unlisted(name).task, networks } })
      const group = new Group({ s_a: member('a'), s_b: member('b'), s_c: member('c') }).deploy('v2', more).run()
      t.strictSame([group.fewest, group.versions], [fewest, ['v2', 'v2', 'v2']], JSON.stringify([networks, more]))
    }
})

t.test('a plan suggests a group only for likely members that restart together', async (t) => {
  const suggestions = (more: (name: string) => Partial<ServiceSpec>, command = ['v2']) => {
    const updates = ['a', 'b'].map((name) => {
      const spec: ServiceSpec = { name, endpointMode: 'dnsrr', ...unlisted(name), ...more(name) }
      return {
        current: { spec: { ...spec, task: { ...spec.task, command: ['v1'] } } },
        spec: { ...spec, task: { ...spec.task, command } },
      }
    })
    return groupSuggestions(
      updates.map(({ spec }) => spec),
      [],
      updates,
    ).map(({ text }) => text)
  }
  t.match(
    suggestions(() => ({})),
    [/^a, b restart at the same time; .*x-skein-group/],
  )
  t.strictSame(
    suggestions(() => ({}), ['v1']),
    [],
    'no task is replaced',
  )
  t.strictSame(
    suggestions(() => ({ group: 'pg' })),
    [],
    'declared',
  )
  t.strictSame(
    suggestions(() => ({ endpointMode: 'vip' })),
    [],
    'not reached directly',
  )
  t.strictSame(
    suggestions((name) => ({ task: { ...unlisted(name).task, image: name } })),
    [],
    'two images',
  )
  t.strictSame(
    suggestions((name) => (name === 'b' ? { dependsOn: ['a'] } : {})),
    [],
    'ordered',
  )
})

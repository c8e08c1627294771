/**
 * Tests `planRebuild`, which chooses a new node for each volume and directory when a lost cluster is rebuilt from an off-site
 * backup.
 *
 * `va` is a volume, and `/d@db.1` is the directory /d of replica db.1. `BenchCluster` is a simulated cluster, and
 * `mounting(replicas, sources)` describes a service with those mounts.
 */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { waitsFor } from '../../../../lib/control/orchestrator/waiting.js'
import { savedBindings } from '../../../../lib/features/backup/leader/plan.js'
import { type BackupArchive, planRebuild, type RebuildHost } from '../../../../lib/features/rebuild/placement.js'
import { ownerNodesHint } from '../../../../lib/features/volumes/transfers/data-hints.js'
import { lostBinding } from '../../../../lib/model/data/rebuild.js'
import { sourcesOverlap } from '../../../../lib/model/data/transfer.js'
import { sourceOf } from '../../../../lib/model/data/volume.js'
import { BenchCluster, type NodeShape, type ServiceShape } from '../../control/orchestrator/bench-cluster.js'
import { mounting } from '../../scheduler/data-cluster.js'

interface RebuildScenario {
  /** The new nodes. `found` lists the volumes that one already has. */
  readonly nodes: Readonly<Record<string, NodeShape & Partial<RebuildHost>>>
  readonly services?: Readonly<Record<string, ServiceShape>>
  /** The node that each volume or directory was on. */
  readonly lost: Readonly<Record<string, string>>
  /** Overrides for the backup's archives, which have 100 bytes by default. Null means that the backup lacks the data. */
  readonly archives?: Readonly<Record<string, Partial<BackupArchive> | null>>
  readonly started?: readonly string[]
}

function rebuilt({ nodes, services = {}, lost, archives: special = {}, started }: RebuildScenario) {
  const cluster = new BenchCluster()
  const { tables } = cluster
  assert(tables.cluster)
  tables.write({
    kind: 'cluster',
    key: '',
    record: { ...tables.cluster, rebuild: { run: 'r', nodes: [], ...(started && { started }) } },
  })
  for (const [name, from] of Object.entries(lost)) tables.write({ kind: 'volume', key: name, record: lostBinding(name, from) })
  const machines = new Map<string, RebuildHost>()
  for (const [name, { found = [], freeBytes, ...shape }] of Object.entries(nodes))
    machines.set(cluster.node(name, { drivers: ['docker'], ...shape }), { found, freeBytes })
  for (const [name, shape] of Object.entries(services)) cluster.service(name, shape)
  const archives = Object.entries(lost).flatMap(([binding, nodeName]) =>
    special[binding] === null ? [] : { binding, nodeName, sizeBytes: 100, isUnchanged: false, ...special[binding] },
  )
  const plan = () => planRebuild(tables, archives, machines)
  const placements = () =>
    Object.fromEntries(plan().volumes.map(({ name, to, why, isShared }) => [name, isShared ? `shared on ${to}` : (to ?? why)]))
  // Records that the data has been restored on this node.
  const arrive = (name: string, node: string) =>
    cluster.apply({ op: 'volume.bind', name, node: node.padEnd(12, '0'), hasData: true })
  return { cluster, machines, plan, placements, arrive }
}

const two = { n1: {}, n2: {} }
const on = (constraint: string, shape: ServiceShape): ServiceShape => ({ ...shape, placement: { constraints: [constraint] } })
const reserving = (source: string): ServiceShape => ({
  task: { ...mounting(1, [source]).task, resources: { reserve: { cpus: 5 } } },
})

/** Each row has a title, the scenario, and for each volume the expected node or the reason why it has none. */
const cases: readonly (readonly [string, RebuildScenario, Readonly<Record<string, string | RegExp>>])[] = [
  [
    'a node gets the data of the old node with the same name',
    { nodes: { h2: {}, n1: {} }, lost: { va: 'h1', vb: 'h2', vc: 'h2' } },
    { va: 'n1', vb: 'h2', vc: 'h2' },
  ],
  [
    'data of one old node stays together',
    { nodes: two, lost: { va: 'h1', vb: 'h2', vc: 'h1' } },
    { va: 'n1', vb: 'n2', vc: 'n1' },
  ],
  [
    'volumes of one task go to the node that has room for both',
    { nodes: { n1: { freeBytes: 150 }, n2: {} }, services: { db: mounting(1, ['va', 'vb']) }, lost: { va: 'h1', vb: 'h1' } },
    { va: 'n2', vb: 'n2' },
  ],
  [
    'a placement constraint takes precedence over a matching node name',
    {
      nodes: { h1: {}, n2: { labels: { ssd: 'yes' } } },
      services: { db: on('node.labels.ssd == yes', mounting(1, ['va'])) },
      lost: { va: 'h1' },
    },
    { va: 'n2' },
  ],
  [
    'data waits for a node that meets its constraint',
    { nodes: two, services: { db: on('node.name == h1', mounting(1, ['va'])) }, lost: { va: 'h1' } },
    { va: /n1 does not meet the constraint node.name == h1 of db/ },
  ],
  [
    'the CPU reservations of all tasks on a node must fit',
    {
      nodes: two,
      services: { x: reserving('va'), y: reserving('vb'), z: reserving('vc') },
      lost: { va: 'h1', vb: 'h1', vc: 'h1' },
    },
    { va: 'n1', vb: 'n2', vc: /n1 has no capacity for all the tasks/ },
  ],
  [
    'all volumes on a node must fit on its disk',
    { nodes: { n1: { freeBytes: 150 } }, lost: { va: 'h1', vb: 'h1' } },
    { va: 'n1', vb: /n1 needs 50 B more disk space/ },
  ],
  [
    'two directories never share a path',
    { nodes: two, services: { db: mounting(3, ['/d']) }, lost: { '/d@db.1': 'h1', '/d@db.2': 'h2', '/d@db.3': 'h3' } },
    { '/d@db.1': 'n1', '/d@db.2': 'n2', '/d@db.3': /n1 has other data at that path.*volume rm --force \/d@db.3/ },
  ],
  [
    'the directory of a removed replica does not displace one that a task needs',
    { nodes: { h2: {} }, services: { db: mounting(1, ['/d']) }, lost: { '/d@db.1': 'h1', '/d@db.2': 'h2' } },
    { '/d@db.1': 'h2', '/d@db.2': /volume rm --force \/d@db.2/ },
  ],
  [
    'directories from different old nodes are never nested',
    { nodes: { n1: {} }, lost: { '/d@x.1': 'h1', '/d/in@y.1': 'h2' } },
    { '/d@x.1': /other data at that path/, '/d/in@y.1': 'n1' },
  ],
  [
    'a nested directory is restored as part of its parent',
    { nodes: two, lost: { '/d@x.1': 'h1', '/d/in@y.1': 'h1' }, archives: { '/d/in@y.1': null } },
    { '/d@x.1': 'n1' },
  ],
  [
    'of two uploaded folders with one path, the changed one is restored and shared',
    { nodes: { n1: {} }, lost: { '/d@web.1': 'h1', '/d@web.2': 'h2' }, archives: { '/d@web.1': { isUnchanged: true } } },
    { '/d@web.1': 'shared on n1', '/d@web.2': 'n1' },
  ],
  [
    'a volume that any machine still has is neither replaced nor restored beside it',
    { nodes: { n1: {}, n2: { found: ['va'] } }, lost: { va: 'h1', vb: 'h1' } },
    { va: /n2 already has a volume va, which may be newer than the backup; keep it with `skein volume bind va n2`/, vb: 'n1' },
  ],
  ['data that the backup lacks waits', { nodes: two, lost: { va: 'h1' }, archives: { va: null } }, { va: /the backup lacks it/ }],
  [
    'a node without an engine gets nothing',
    { nodes: { n1: { drivers: ['process'] } }, lost: { va: 'n1' } },
    { va: /no container engine/ },
  ],
]

for (const [name, scene, expected] of cases)
  t.test(name, async (t) => {
    const placements = rebuilt(scene).placements()
    t.strictSame(Object.keys(placements).sort(), Object.keys(expected).sort())
    for (const [volume, expectedNode] of Object.entries(expected))
      if (typeof expectedNode === 'string') t.equal(placements[volume], expectedNode, volume)
      else t.match(placements[volume], expectedNode, volume)
  })

t.test('a volume goes to the node where another volume of its task was restored', async (t) => {
  const { placements, arrive } = rebuilt({
    nodes: { h1: {}, n2: {} },
    services: { db: mounting(2, ['va{{.Task.Slot}}', 'vb{{.Task.Slot}}']) },
    lost: { va2: 'h1', vb2: 'h1' },
  })
  arrive('va2', 'n2')
  t.strictSame(placements(), { vb2: 'n2' })
})

t.test('the plan names the constraints that no node meets', async (t) => {
  const services = { a: on('node.id == abcdefghijkl', {}), b: on('node.labels.zone == eu', {}), c: on('node.name == n1', {}) }
  t.strictSame(rebuilt({ nodes: two, services, lost: {} }).plan().unmet, [
    { service: 'a', constraint: 'node.id == abcdefghijkl' },
    { service: 'b', constraint: 'node.labels.zone == eu' },
  ])
})

t.test('no task gets a node before its data, even if a node has the old name', async (t) => {
  const services = {
    db: mounting(1, ['va', '/d']),
    reader: on('node.name == h1', mounting(1, ['/d'], { readOnly: true })),
    inner: mounting(1, ['/d/in'], { createSource: false }),
    everywhere: { ...mounting(1, ['va']), mode: 'global' },
    web: mounting(1, []),
  } as const
  const { cluster, arrive } = rebuilt({ nodes: { h1: {} }, services, lost: { va: 'h1', '/d@db.1': 'h1' } })
  const running = () => {
    cluster.settle()
    return Object.keys(services).filter((name) => cluster.running(name.padEnd(12, '0')).length > 0)
  }
  t.strictSame(running(), ['web'])
  const [task] = cluster.tasks('db0000000000')
  t.match(task && waitsFor(cluster.tables, task, () => 0, 0), /waits for its directory \/d to return from the backup/)
  t.match(task && ownerNodesHint(cluster.tables, task, '', 0), /^; the command with --restore brings the data/)
  arrive('va', 'h1')
  t.strictSame(running(), ['everywhere', 'web'])
  arrive('/d@db.1', 'h1')
  t.strictSame(running(), Object.keys(services))
})

t.test('a task whose directory is back does not wait for the outer directory of another node', async (t) => {
  const services = { outer: mounting(1, ['/d']), inner: mounting(1, ['/d/in']) }
  const { cluster, arrive } = rebuilt({ nodes: { n1: {} }, services, lost: { '/d@outer.1': 'h1', '/d/in@inner.1': 'h2' } })
  arrive('/d/in@inner.1', 'n1')
  cluster.settle()
  t.strictSame([cluster.running('outer0000000').length, cluster.running('inner0000000').length], [0, 1])
})

t.test('a plan respects space and paths, and every task runs once all its data is back', async (t) => {
  const service = fc.record({
    sources: fc.subarray(['va', 'vb', 'vc{{.Task.Slot}}', '/p', '/p/q', '/r'], { minLength: 1, maxLength: 3 }),
    replicas: fc.integer({ min: 1, max: 3 }),
  })
  const nodes = fc.dictionary(fc.constantFrom('n0', 'n1', 'x', 'y'), fc.record({ freeBytes: fc.integer({ min: 0, max: 900 }) }), {
    minKeys: 1,
  })
  let [placed, waiting] = [0, 0]
  const holds = (shapes: readonly { sources: string[]; replicas: number }[], machines: RebuildScenario['nodes']): void => {
    const services = Object.fromEntries(shapes.map(({ sources, replicas }, at) => [`s${at}`, mounting(replicas, sources)]))
    const old = new BenchCluster()
    old.nodes(3, { drivers: ['docker'] })
    for (const [name, shape] of Object.entries(services)) old.service(name, shape)
    old.settle()
    const bindings = [...old.tables.volumes()]
    const lost = Object.fromEntries(bindings.map(({ name, nodeName }) => [name, nodeName]))
    const scene = rebuilt({ nodes: machines, services, lost })
    const { volumes } = scene.plan()
    assert.deepEqual(volumes.map(({ name }) => name).sort(), Object.keys(lost).sort())
    const to = new Map(volumes.map((each) => [each.name, each.to]))
    for (const a of volumes) {
      assert.equal(a.to === undefined, a.why !== undefined)
      for (const b of a.to === undefined ? [] : volumes)
        if (sourcesOverlap(sourceOf(a.name), sourceOf(b.name)))
          assert.equal(a.to === b.to, a.from === b.from, `${a.name} and ${b.name}`)
    }
    for (const [node, { freeBytes = 0 }] of Object.entries(machines))
      assert(100 * volumes.filter((each) => each.to === node && !each.name.startsWith('/')).length <= freeBytes)
    const done = volumes.filter((each) => each.to !== undefined)
    placed += done.length
    waiting += volumes.length - done.length
    for (const each of done) scene.arrive(each.name, each.to ?? '')
    for (const each of scene.plan().volumes) assert.equal(to.get(each.name), undefined)
    scene.cluster.settle()
    if (done.length === volumes.length)
      for (const task of old.tables.tasks())
        if (task.observed === 'running') assert(scene.cluster.running(task.service).some(({ slot }) => slot === task.slot))
  }
  await fc.assert(fc.property(fc.array(service, { minLength: 1, maxLength: 3 }), nodes, holds), { seed: 63, numRuns: 100 })
  t.ok(placed > 100 && waiting > 20, `${placed} were placed, and ${waiting} waited`)
})

t.test('an unrestored directory is ignored by the rebuild and by backups only if its replica was scaled away', async (t) => {
  for (const replicas of [0, 1, 2]) {
    const lost = { '/d@db.1': 'h1', '/d@db.2': 'h2' }
    const { cluster, plan, placements, arrive } = rebuilt({
      nodes: { n1: {} },
      services: { db: mounting(replicas, ['/d']) },
      lost,
    })
    arrive('/d@db.1', 'n1')
    cluster.plan()
    t.equal(placements()['/d@db.2']?.startsWith('its slot was removed, so no task waits for it; '), replicas === 1)
    t.strictSame(
      plan().volumes.map(({ name, isLeftOver = false }) => [name, isLeftOver]),
      [['/d@db.2', replicas === 1]],
    )
    t.equal(savedBindings(cluster.tables).includes('/d@db.2'), replicas !== 1)
  }
})

t.test('the directory that a removed service had in use is placed before its outdated one', async (t) => {
  const inFirst = rebuilt({ nodes: { h2: {} }, lost: { '/d@db.1': 'h1', '/d@db.2': 'h2' } })
  t.equal(inFirst.placements()['/d@db.1'], 'h2')
  const { cluster, placements } = rebuilt({ nodes: { h1: {} }, lost: { '/d@db.1': 'h1', '/d@db.2': 'h2' } })
  // `leftBy` records that this replica used the directory when its service was removed.
  const record = { ...lostBinding('/d@db.2', 'h2'), leftBy: { slot: 2, turn: 0 } }
  cluster.tables.write({ kind: 'volume', key: record.name, record })
  t.equal(placements()['/d@db.2'], 'h1')
})

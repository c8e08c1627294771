/**
 * Tests that tasks are scheduled on the node that has their data. A binding records which node has a volume or a bind-mounted
 * path.
 *
 * `clusterOfThree` simulates a cluster, in which `settle` runs the planners and moves tasks to their desired
 * states. `shape(replicas, sources)` is a service with mounts: a source with a leading slash is a host path, and any other is a
 * volume.
 */

import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { releaseLevel } from '../../../lib/base/version.js'
import { startGateOf } from '../../../lib/control/orchestrator/index.js'
import { rowsToBackUp } from '../../../lib/features/backup/backup-rows.js'
import type { Task } from '../../../lib/model/tasks/task.js'
import { boundVolumesOfTask } from '../../../lib/protocol/store/resources/volume/queries.js'
import { packRow, unpackRow } from '../../../lib/protocol/store/row-codec.js'
import { reportKeyOf, summaryOf } from '../../../lib/scheduler/index.js'
import type { BenchCluster, ServiceShape } from '../control/orchestrator/bench-cluster.js'
import { clusterOfThree, mounting as shape } from './data-cluster.js'
import { planPlacement } from './plan-placement.js'

function pendingReason({ tables, nowMs }: BenchCluster, task: Task): string {
  const report = planPlacement(tables, nowMs).explanations.get(reportKeyOf(tables, task))
  assert(report, 'every pending task has an explanation')
  return summaryOf(report)
}

t.test('only a shared volume on a node’s disk keeps replicas together', async (t) => {
  // Columns: the service, how many nodes its three tasks run on, and how many bindings result.
  const cases: readonly (readonly [ServiceShape, nodes: number, bindings: number])[] = [
    [shape(3, ['data']), 1, 1],
    [shape(3, ['data-{{.Task.Slot}}']), 3, 3],
    [shape(3, ['data-{{.Task.Slot}}', 'common']), 1, 4],
    [shape(3, ['data-{{.Node.ID}}']), 3, 0],
    [shape(3, ['data'], { driverOptions: { type: 'nfs' } }), 3, 0],
    [{ ...shape(3, ['data']), mode: 'global' }, 3, 0],
  ]
  for (const [spec, nodes, bindings] of cases) {
    const { cluster } = clusterOfThree()
    const db = cluster.service('db', spec)
    cluster.settle()
    const running = cluster.running(db)
    t.same(
      [running.length, new Set(running.map(({ node }) => node)).size, [...cluster.tables.volumes()].length],
      [3, nodes, bindings],
    )
  }
})

t.test('volumes on two nodes are explained, and the store refuses an assignment elsewhere', async (t) => {
  const {
    cluster,
    nodes: [a = '', b = ''],
  } = clusterOfThree()
  // Binds two existing volumes to different nodes.
  cluster.apply({ op: 'volume.adopt', name: 'aa', node: a }, { op: 'volume.adopt', name: 'bb', node: b })
  const db = cluster.service('db', shape(1, ['aa', 'bb']))
  cluster.settle()
  const [task] = cluster.tasks(db) as [Task]
  t.match(pendingReason(cluster, task), /volume aa, which is on n0.*volume bb, which is on n1/)
  cluster.apply({ op: 'tasks.assign', tasks: [task.handle], nodes: [a] })
  t.equal(cluster.tasks(db)[0]?.node, undefined)
})

t.test('a node that rejects the first task does not keep the empty volume', async (t) => {
  const { cluster } = clusterOfThree()
  const db = cluster.service('db', shape(1, ['data']))
  cluster.plan()
  const [task] = cluster.tasks(db) as [Task]
  cluster.observe(task, 'rejected')
  cluster.settleWithin()
  t.not(cluster.running(db)[0]?.node ?? task.node, task.node)
})

t.test('a task that is stopped before it is prepared leaves no binding', async (t) => {
  const { cluster } = clusterOfThree()
  const db = cluster.service('db', shape(1, ['data']))
  cluster.plan()
  cluster.observe(cluster.tasks(db)[0] as Task, 'shutdown', 'stopped before it started')
  t.same([...cluster.tables.volumes()], [])
})

t.test('an update that excludes the volume’s node leaves the old task running', async (t) => {
  const { cluster } = clusterOfThree()
  const db = cluster.service('db', shape(1, ['data']))
  cluster.settle()
  const [task] = cluster.running(db) as [Task]
  cluster.update(db, { ...shape(1, ['data']), placement: { constraints: [`node.id != ${task.node}`] } })
  cluster.settleWithin(10_000)
  t.same(
    cluster.running(db).map(({ handle }) => handle),
    [task.handle],
  )
})

t.test('bindings and registry credentials are included in snapshots and backups', async (t) => {
  const {
    cluster,
    nodes: [node = ''],
  } = clusterOfThree()
  cluster.apply(
    { op: 'volume.adopt', name: 'aa', node },
    { op: 'registry.login', id: 'r.test', username: 'u', sealed: Uint8Array.of(1) },
  )
  const rows = [...cluster.tables.rows()].filter(({ kind }) => kind === 'volume' || kind === 'registry')
  t.strictSame(
    rows.map((row) => unpackRow(packRow(row), 'row')),
    rows,
  )
  t.match(
    [...rowsToBackUp(rows, () => Uint8Array.of(2))],
    [{ record: { sealed: Uint8Array.of(2) } }, { record: { nodeName: 'n0' } }],
  )
})

const nodesOf = (cluster: BenchCluster, service: string) => cluster.running(service).map(({ node }) => node)

t.test('a writable created path binds each slot, and replicas stay spread', async (t) => {
  // A writable host path that skein creates gets a binding for each replica (slot), named
  // PATH@SERVICE.SLOT. `shared` declares that every node has the same data.
  const cases: readonly (readonly [ServiceShape, bindings: number])[] = [
    [shape(3, ['/srv/data']), 3],
    [shape(3, ['/srv/data'], { readOnly: true }), 0],
    [shape(3, ['/srv/data'], { createSource: false }), 0],
    [shape(3, ['/srv/data', 'cache'], { shared: true }), 0],
    [{ ...shape(3, ['/srv/data']), mode: 'global' }, 0],
  ]
  for (const [spec, bindings] of cases) {
    const { cluster } = clusterOfThree()
    const db = cluster.service('db', spec)
    cluster.settle()
    t.same([new Set(nodesOf(cluster, db)).size, [...cluster.tables.volumes()].length], [3, bindings])
  }
})

t.test('a slot with a path waits for its node', async (t) => {
  const { cluster } = clusterOfThree()
  const db = cluster.service('db', shape(1, ['/srv/data']))
  cluster.settle()
  const [owner = ''] = nodesOf(cluster, db)
  cluster.nodeState(owner, 'down')
  cluster.settleWithin(20_000)
  t.match(pendingReason(cluster, cluster.tasks(db).at(-1) as Task), /lack the directory \/srv\/data, which is on n/)
  t.equal([...cluster.tables.volumes()].length, 1)
  cluster.nodeState(owner, 'ready')
  cluster.settleWithin(20_000)
  t.same(nodesOf(cluster, db), [owner])
})

t.test('an upgrade from level 4 binds paths to the nodes of their tasks, keeps other bindings, and moves nothing', async (t) => {
  const { cluster } = clusterOfThree(4)
  const web = cluster.service('web', shape(3, ['/srv/logs']))
  cluster.service('db', shape(1, ['data']))
  cluster.settle()
  const [tasks, data] = [[...cluster.tables.tasks()], cluster.tables.volume('data')]
  cluster.apply({ op: 'cluster.level', level: releaseLevel })
  cluster.settleWithin(20_000)
  t.strictSame([[...cluster.tables.tasks()], cluster.tables.volume('data')], [tasks, data])
  t.same(
    [1, 2, 3].map((slot) => cluster.tables.volume(`/srv/logs@web.${slot}`)?.node),
    nodesOf(cluster, web),
  )
})

t.test('a service follows the path of another, unless its constraints exclude that node', async (t) => {
  const { cluster } = clusterOfThree()
  const db = cluster.service('db', shape(1, ['/srv/data']))
  cluster.settle()
  const backup = cluster.service('backup', shape(1, ['/srv/data/'], { readOnly: true }))
  cluster.settle()
  const [owner] = nodesOf(cluster, db)
  const apart = cluster.service('apart', { ...shape(1, ['/srv/data']), placement: { constraints: [`node.id != ${owner}`] } })
  cluster.settle()
  t.same([nodesOf(cluster, backup), nodesOf(cluster, apart).length], [[owner], 1])
})

t.test('services that are created together all start, however they share volumes', async (t) => {
  const sources = fc.subarray(['aa', 'bb', 'cc', 'dd-1', 'dd-2', 'dd-{{.Task.Slot}}', '/srv/x'], { minLength: 1, maxLength: 3 })
  const property = fc.property(fc.array(fc.tuple(fc.integer({ min: 1, max: 3 }), sources), { maxLength: 4 }), (specs) => {
    const { cluster } = clusterOfThree()
    const ids = specs.map(([replicas, names], index) => cluster.service(`s${index}`, shape(replicas, names)))
    cluster.settleWithin(20_000)
    assert.deepEqual(
      ids.map((id) => cluster.running(id).length),
      specs.map(([replicas]) => replicas),
    )
  })
  await t.resolves(fc.assert(property, { numRuns: 300, seed: 1 }))
})

t.test('a path counts as data only once its container has started', async (t) => {
  const { cluster } = clusterOfThree()
  const db = cluster.service('db', shape(1, ['/srv/data']))
  cluster.plan()
  for (const state of ['starting', 'failed'] as const) cluster.observe(cluster.tasks(db)[0] as Task, state)
  t.equal(cluster.tables.volume('/srv/data@db.1')?.hasData, false)
})

t.test('a task waits for its data as long as it takes, and fails no rollout', async (t) => {
  const { cluster } = clusterOfThree()
  const db = cluster.service('db', shape(1, ['data']))
  cluster.settle()
  cluster.update(db, shape(1, ['data', 'more']))
  cluster.plan()
  const { handle } = cluster.tasks(db).at(-1) as Task
  cluster.observe(cluster.tables.task(handle) as Task, 'preparing', `waits for its data: the volume more is missing`)
  for (const passedMs of [1_000, 3_600_000]) {
    cluster.nowMs += passedMs
    cluster.plan()
  }
  t.same([cluster.tables.task(handle)?.desired, cluster.tables.service(db)?.rollout?.phase], ['ready', 'updating'])
  t.match(cluster.tables.service(db)?.rollout?.reason, /^db\.1 on \S+ waits for its data: the volume more is missing$/)
})

t.test('a rollout that waits for the node with the data names that node', async (t) => {
  const { cluster } = clusterOfThree()
  const db = cluster.service('db', shape(1, ['data']))
  cluster.settle()
  cluster.apply({ op: 'node.status', id: cluster.running(db)[0]?.node ?? '', state: 'down', message: '' })
  cluster.update(db, shape(1, ['data', 'more']))
  for (const passedMs of [0, 40_000, 1_000]) {
    cluster.nowMs += passedMs
    cluster.plan()
  }
  t.match(cluster.tables.service(db)?.rollout?.reason, /^slot 1 has its volume data on \S+, which cannot take the task$/)
})

t.test('a service behind a dependency that waits for its data is stuck, and gives the reason', async (t) => {
  const { cluster } = clusterOfThree()
  const db = cluster.service('db', shape(1, ['data']))
  const web = cluster.service('web', { ...shape(1, []), dependsOn: [{ service: 'db' }] })
  cluster.plan()
  cluster.observe(cluster.tasks(db)[0] as Task, 'preparing', `waits for its data: it is missing`)
  const [service, spec] = [cluster.tables.service(web), cluster.tables.spec(web, 1)]
  assert(service && spec)
  t.match(startGateOf(cluster.tables, service, spec), { isStuck: true, reason: /and db waits for its data: it is missing$/ })
})

t.test('a mark survives snapshots, backups and a node that joins again under its name', async (t) => {
  const { cluster } = clusterOfThree()
  const db = cluster.service('db', shape(1, ['data']))
  cluster.settle()
  const [node = ''] = nodesOf(cluster, db)
  const { name = '', description } = cluster.tables.node(node) ?? {}
  assert(description)
  // A mark is a fingerprint that tells a volume from a later one of the same name.
  cluster.apply({ op: 'volume.mark', name: 'data', node, mark: 'id:1' }, { op: 'node.remove', id: node })
  const id = 'again0000000'
  cluster.apply(
    { op: 'node.create', id, name, role: 'worker', availability: 'active', labels: {}, address: 'a:1', raftId: undefined },
    { op: 'node.status', id, state: 'ready', message: '', description },
  )
  cluster.plan()
  const rows = [...cluster.tables.rows()].filter(({ kind }) => kind === 'volume')
  // `awaits: 'writers'` means that containers outside skein may still be writing to the volume.
  t.match(rows, [{ record: { node: id, mark: 'id:1', awaits: 'writers' } }])
  t.equal(
    JSON.stringify([...rowsToBackUp(rows, () => Uint8Array.of())].map((row) => unpackRow(packRow(row), 'row'))),
    JSON.stringify(rows),
  )
})

t.test('through any outages, no volume is ever used on two nodes', async (t) => {
  const sources = fc.subarray(['aa', 'bb', 'cc-1', 'cc-{{.Task.Slot}}', 'dd-{{.Task.Slot}}', '/srv/x'], { minLength: 1 })
  const services = fc.array(fc.tuple(fc.integer({ min: 1, max: 4 }), sources), { minLength: 1, maxLength: 3 })
  const outages = fc.array(fc.tuple(fc.nat(2), fc.constantFrom('down' as const, 'ready' as const)), {
    minLength: 1,
    maxLength: 5,
  })
  const property = fc.property(services, outages, (specs, changes) => {
    const { cluster, nodes } = clusterOfThree()
    for (const [index, [replicas, names]] of specs.entries()) cluster.service(`s${index}`, shape(replicas, names))
    const usedOn = new Map<string, string>()
    for (const [node, state] of changes) {
      cluster.nodeState(nodes[node] as string, state)
      cluster.settleWithin(20_000)
      for (const task of cluster.tables.tasks()) {
        // `pendingReason` asserts that the task has an explanation.
        if (task.observed === 'pending' && task.desired === 'running') pendingReason(cluster, task)
        if (task.node === undefined) continue
        for (const name of boundVolumesOfTask(cluster.tables, task)) {
          assert.equal(usedOn.get(name) ?? task.node, task.node)
          usedOn.set(name, task.node)
        }
      }
    }
  })
  await t.resolves(fc.assert(property, { numRuns: 50, seed: 1 }))
})

import assert from 'node:assert/strict'
import fc from 'fast-check'
import t from 'tap'
import { keptRows } from '../../lib/backup/kept-rows.js'
import type { VolumeMount } from '../../lib/model/mount.js'
import { neverStartedMessage, type Task } from '../../lib/model/task.js'
import { planPlacement, reportKeyOf, summaryOf } from '../../lib/scheduler/index.js'
import { packRow, unpackRow } from '../../lib/store/row-codec.js'
import { boundVolumesOfTask } from '../../lib/store/volume-queries.js'
import { BenchCluster, type ServiceShape } from '../orchestrator/bench-cluster.js'

function clusterOfThree(): { cluster: BenchCluster; nodes: string[] } {
  const cluster = new BenchCluster()
  const nodes = cluster.nodes(3, { drivers: ['docker'] })
  for (const { id, description } of [...cluster.tables.nodes()]) {
    assert(description)
    const software = { version: '0.3.0', level: 3 }
    cluster.apply({ op: 'node.status', id, state: 'ready', message: '', description: { ...description, software } })
  }
  cluster.apply({ op: 'cluster.level', level: 3 })
  return { cluster, nodes }
}

function shape(replicas: number, sources: readonly string[], more: Partial<VolumeMount> = {}): ServiceShape {
  const mounts = sources.map((source, index) => ({ type: 'volume' as const, source, target: `/${index}`, ...more }))
  return { replicas, task: { image: 'db', mounts } }
}

function whyPending({ tables, nowMs }: BenchCluster, task: Task): string {
  const report = planPlacement(tables, nowMs).explanations.get(reportKeyOf(tables, task))
  assert(report, 'every pending task has an explanation')
  return summaryOf(report)
}

t.test('only a shared volume on a node’s disk keeps replicas together', async (t) => {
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
  cluster.apply({ op: 'volume.adopt', name: 'aa', node: a }, { op: 'volume.adopt', name: 'bb', node: b })
  const db = cluster.service('db', shape(1, ['aa', 'bb']))
  cluster.settle()
  const [task] = cluster.tasks(db) as [Task]
  t.match(whyPending(cluster, task), /volume aa, which is on n0.*volume bb, which is on n1/)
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
  cluster.observe(cluster.tasks(db)[0] as Task, 'shutdown', neverStartedMessage)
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

t.test('bindings and logins go into snapshots and backups', async (t) => {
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
  t.match([...keptRows(rows, () => Uint8Array.of(2))], [{ record: { sealed: Uint8Array.of(2) } }, { record: { nodeName: 'n0' } }])
})

t.test('through any outages, no volume is ever used on two nodes', async (t) => {
  const sources = fc.subarray(['aa', 'bb', 'cc-1', 'cc-{{.Task.Slot}}', 'dd-{{.Task.Slot}}'], { minLength: 1 })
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
        if (task.observed === 'pending' && task.desired === 'running') whyPending(cluster, task)
        if (task.node === undefined) continue
        for (const name of boundVolumesOfTask(cluster.tables, task)) {
          assert.equal(usedOn.get(name) ?? task.node, task.node)
          usedOn.set(name, task.node)
        }
      }
    }
  })
  t.doesNotThrow(() => fc.assert(property, { numRuns: 50, seed: 1 }))
})

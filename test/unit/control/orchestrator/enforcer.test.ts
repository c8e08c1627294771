/**
 * Tests the eviction of tasks whose node no longer meets their constraints or reservations.
 *
 * `BenchCluster` is a simulated cluster. `pass` runs each planner once and returns the operations, `plan` repeats that until none
 * are left, `obey` moves tasks to their desired states, and `settle` alternates the last two.
 */
import t from 'tap'
import type { Task } from '../../../../lib/model/tasks/task.js'
import { BenchCluster } from './bench-cluster.js'

const gibibyte = 2 ** 30

/**
 * Three nodes labelled `disk: ssd`, and a running service with these constraints. `meantToRun` lists its tasks that should run,
 * and `inSlot(web, 1)` all attempts (generations) of its first replica, oldest first. An evicted task is recorded as `rejected`.
 */
function running(constraints: readonly string[], replicas = 2): { cluster: BenchCluster; web: string } {
  const cluster = new BenchCluster()
  for (const name of ['n0', 'n1', 'n2']) cluster.node(name, { labels: { disk: 'ssd' } })
  const web = cluster.service('web', { replicas, placement: { constraints }, restart: { attemptsMax: 1, delayMs: 60_000 } })
  cluster.settle()
  return { cluster, web }
}

t.test('a task is evicted when its node no longer meets the constraints, with no restart delay or attempt used', async (t) => {
  const { cluster, web } = running(['node.labels.disk == ssd'])
  for (let move = 1; move <= 3; move++) {
    const { node } = cluster.meantToRun(web)[0] as Task
    cluster.apply({ op: 'node.update', id: node as string, labels: { disk: 'hdd' } })
    cluster.settle()
    t.match(cluster.inSlot(web, 1).at(-2), { observed: 'rejected', message: 'assigned node no longer meets constraints' })
    t.match(cluster.meantToRun(web)[0], { observed: 'running', generation: move + 1 })
    t.not(cluster.meantToRun(web)[0]?.node, node)
    cluster.apply({ op: 'node.update', id: node as string, labels: { disk: 'ssd' } })
    cluster.settle()
  }
})

t.test('unrelated labels, paused nodes and tasks without constraints cause no eviction', async (t) => {
  const { cluster } = running(['node.labels.disk == ssd'])
  cluster.service('free', { replicas: 3 })
  cluster.settle()
  cluster.apply({ op: 'node.update', id: 'n00000000000', labels: { zone: 'eu' } })
  cluster.apply({ op: 'node.update', id: 'n10000000000', availability: 'pause', labels: { disk: 'hdd' } })
  t.same(cluster.pass(), [])
})

t.test('changed constraints move tasks by rolling update, not by eviction', async (t) => {
  const { cluster, web } = running([], 3)
  cluster.nowMs += 60_000
  cluster.apply({ op: 'node.update', id: 'n00000000000', labels: { disk: 'nvme' } })
  cluster.update(web, { replicas: 3, placement: { constraints: ['node.labels.disk == nvme'] } })
  cluster.plan()
  cluster.obey()
  cluster.plan()
  t.equal(cluster.running(web).length, 2, 'one at a time')
  t.equal(
    cluster.tasks(web).some(({ observed }) => observed === 'rejected'),
    false,
  )
  cluster.settleWithin()
  t.same([...new Set(cluster.running(web).map(({ node }) => node))], ['n00000000000'])
})

t.test('a task kept through a placement change is judged by the new placement', async (t) => {
  const { cluster, web } = running(['node.labels.disk == ssd'], 1)
  const node = cluster.meantToRun(web)[0]?.node as string
  cluster.update(web, { placement: { constraints: ['node.role == worker'] }, restart: { attemptsMax: 1, delayMs: 60_000 } })
  cluster.apply({ op: 'node.update', id: node, labels: { disk: 'hdd' } })
  t.same(cluster.passOverTasks(), [])
})

t.test('tasks kept through a placement change are later updated one at a time', async (t) => {
  const shape = (label: string, command: string) => ({
    replicas: 3,
    placement: { constraints: [`node.labels.${label} == eu`] },
    task: { command: [command] },
  })
  const cluster = new BenchCluster()
  const nodes = ['a', 'b', 'c'].map((name) => cluster.node(name, { labels: { zone: 'eu', region: 'eu' } }))
  const web = cluster.service('web', shape('zone', 'v1'))
  cluster.settle()
  cluster.update(web, shape('region', 'v1'))
  cluster.settle()
  for (const id of nodes) cluster.apply({ op: 'node.update', id, labels: { zone: null } })
  cluster.settle()
  cluster.update(web, shape('region', 'v2'))
  let least = 3
  do {
    cluster.plan()
    least = Math.min(least, cluster.running(web).length)
    cluster.nowMs += 1_000
  } while (cluster.obey() || cluster.planOnly().length > 0 || cluster.wakeAtMs() !== undefined)
  t.equal(least, 2)
  t.ok(cluster.running(web).every(({ specVersion }) => specVersion === 3))
})

t.test('when a node shrinks, the newest tasks are evicted until the rest fits', async (t) => {
  const shrink = (): string[] => {
    const cluster = new BenchCluster()
    const id = cluster.node('n', { memoryBytes: 4 * gibibyte })
    const task = { command: ['x'], resources: { reserve: { memoryBytes: gibibyte } } }
    const web = cluster.service('web', { replicas: 4, task })
    cluster.service('free', { replicas: 1 })
    cluster.settle()
    const { description } = cluster.tables.node(id) ?? {}
    if (description === undefined) throw new Error('no description')
    const resources = { cpuNanos: 1e9, memoryBytes: 2 * gibibyte }
    cluster.apply({ op: 'node.status', id, state: 'ready', message: 'smaller', description: { ...description, resources } })
    cluster.pass()
    return cluster
      .tasks(web)
      .filter(({ generation }) => generation === 1)
      .map(({ slot, observed }) => `${slot} ${observed}`)
  }
  t.same(shrink(), ['1 running', '2 running', '3 rejected', '4 rejected'])
  t.same(shrink(), shrink())
})

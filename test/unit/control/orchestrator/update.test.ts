/**
 * Tests how updates replace tasks, also on full clusters and after nodes are lost. A slot is one replica. A new task must run for
 * 5 s before more slots are updated.
 *
 * In the simulated `BenchCluster`, `plan` runs the planners, `obey` moves tasks to their desired states, `settle` repeats both,
 * and `settleWithin` also advances time. `picture` lists tasks as `slot.generation desired observed`. The generation counts a
 * slot's tasks, and the desired state `ready` means that a task may prepare but not start.
 */

import t from 'tap'
import { minimumLevel } from '../../../../lib/base/version.js'
import { isCurrent } from '../../../../lib/control/orchestrator/index.js'
import type { Task } from '../../../../lib/model/tasks/task.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { BenchCluster, type ServiceShape } from './bench-cluster.js'

function running(shape: ServiceShape): { cluster: BenchCluster; web: string } {
  const cluster = new BenchCluster()
  cluster.node('eu1', { labels: { zone: 'eu' } })
  cluster.node('eu2', { labels: { zone: 'eu' } })
  cluster.node('us1', { labels: { zone: 'us' } })
  const web = cluster.service('web', shape)
  cluster.settle()
  return { cluster, web }
}

const failure = (task: number): Op => ({
  op: 'tasks.observe',
  updates: [{ task, state: 'failed', message: 'exited with code 3' }],
})

/** The spec version of each slot's newest task. */
const versions = (cluster: BenchCluster, web: string): number[] => [
  ...new Map(cluster.meantToRun(web).map(({ slot, specVersion }) => [slot, specVersion])).values(),
]

t.test('a new spec replaces one running slot at a time, the next only when the replacement runs', async (t) => {
  const { cluster, web } = running({ replicas: 3 })
  cluster.update(web, { replicas: 3, task: { command: ['v2'] } })
  const seen: string[] = []
  for (let round = 0; round < 30; round++) {
    cluster.plan()
    const up = cluster.running(web).length
    t.ok(up >= 2, 'never more than one slot down')
    seen.push(versions(cluster, web).join(''))
    if (!cluster.obey() && cluster.wakeAtMs() === undefined) break
    cluster.nowMs += 1_000
  }
  t.same([...new Set(seen)], ['211', '221', '222'])
  t.equal(cluster.running(web).length, 3)
})

t.test('the old task stops before the new one starts', async (t) => {
  const { cluster, web } = running({ replicas: 1 })
  cluster.update(web, { task: { command: ['v2'] } })
  cluster.plan()
  t.same(cluster.picture(web), ['1.1 running running', '1.2 ready assigned'])
  const [old, next] = cluster.inSlot(web, 1) as [Task, Task]
  cluster.observe(next, 'ready')
  cluster.plan()
  t.same(cluster.picture(web), ['1.1 shutdown running', '1.2 ready ready'], 'prepared, and waiting')
  cluster.observe(old, 'shutdown')
  cluster.plan()
  t.equal(cluster.inSlot(web, 1).at(-1)?.desired, 'running')
})

t.test('a broken spec gets no further than the first slot, and its fix replaces that slot first', async (t) => {
  const { cluster, web } = running({ replicas: 3 })
  cluster.update(web, { replicas: 3, task: { command: ['broken'] }, update: { onFailure: 'pause' } })
  cluster.plan()
  for (let crash = 0; crash < 4; crash++) {
    const task = cluster.inSlot(web, 1).at(-1) as Task
    for (const old of cluster.inSlot(web, 1)) if (old.handle !== task.handle) cluster.observe(old, 'shutdown')
    cluster.observe(task, 'rejected', 'no such command')
    cluster.plan()
    cluster.nowMs += 5_000
    cluster.plan()
  }
  t.same(versions(cluster, web), [2, 1, 1], 'two slots still serve')
  cluster.update(web, { replicas: 3, task: { command: ['fixed'] } })
  cluster.plan()
  t.same(versions(cluster, web), [3, 1, 1])
  cluster.settleWithin()
  t.same(versions(cluster, web), [3, 3, 3])
})

t.test('slots that do not run are replaced at once, all of them', async (t) => {
  const cluster = new BenchCluster()
  const web = cluster.service('web', { replicas: 4 })
  cluster.plan()
  cluster.update(web, { replicas: 4, task: { command: ['v2'] } })
  cluster.plan()
  t.same(versions(cluster, web), [2, 2, 2, 2])
  t.equal(cluster.tasks(web).length, 4, 'tasks that never ran are not kept as history')
})

t.test('a slot that waits for a node for the first time does not hold the update up', async (t) => {
  const { cluster, web } = running({ replicas: 3, placement: { maxPerNode: 1 } })
  cluster.update(web, { replicas: 4, placement: { maxPerNode: 1 } })
  cluster.settle()
  t.equal(cluster.meantToRun(web)[3]?.observed, 'pending')
  cluster.update(web, { replicas: 4, placement: { maxPerNode: 1 }, task: { command: ['v2'] } })
  cluster.settleWithin()
  t.same(versions(cluster, web), [2, 2, 2, 2])
  t.equal(cluster.running(web).length, 3)
})

const impossible: Readonly<Record<string, ServiceShape>> = {
  'more processors than any node has': { task: { command: ['v2'], resources: { reserve: { cpus: 100 } } } },
  'more memory than any node has': { task: { command: ['v2'], resources: { reserve: { memoryBytes: 2 ** 50 } } } },
  'a driver that no node has': { task: { command: ['v2'], driver: 'docker' } },
  'a constraint that no node meets': { placement: { constraints: ['node.labels.zone == mars'] } },
  'a constraint that no node meets, and another program': {
    task: { command: ['v2'] },
    placement: { constraints: ['node.labels.zone == mars'] },
  },
}
for (const [what, shape] of Object.entries(impossible)) {
  t.test(`an update to ${what} stops nothing, and is carried out when a node can take it`, async (t) => {
    const cluster = new BenchCluster()
    cluster.nodes(3)
    const web = cluster.service('web', { replicas: 3 })
    cluster.settle()
    cluster.update(web, { replicas: 3, ...shape })
    // Stays below the progress deadline, at which the update is rolled back.
    cluster.settleWithin(50_000)
    t.same(versions(cluster, web), [1, 1, 1])
    t.equal(cluster.running(web).length, 3)
    cluster.node('big', { cpus: 1_000, memoryBytes: 2 ** 52, labels: { zone: 'mars' }, drivers: ['process', 'docker'] })
    cluster.settleWithin()
    t.same(versions(cluster, web), [2, 2, 2])
  })

  t.test(`an update to ${what} stops nothing, however long no node can take it`, async (t) => {
    const cluster = new BenchCluster()
    cluster.nodes(3)
    const web = cluster.service('web', { replicas: 3 })
    cluster.settle()
    const before = cluster.running(web)
    cluster.update(web, { replicas: 3, ...shape })
    cluster.settleWithin(5 * 3_600_000)
    t.same(cluster.meantToRun(web), before)
  })
}

t.test('an update that fits only in place of what it replaces is carried out on a full cluster', async (t) => {
  const shape = (command: string, cpus: number): ServiceShape => ({
    replicas: 4,
    task: { command: [command], resources: { reserve: { cpus } } },
  })
  const cluster = new BenchCluster()
  for (const name of ['a', 'b']) cluster.node(name, { cpus: 4 })
  const web = cluster.service('web', shape('v1', 2))
  cluster.settle()
  cluster.update(web, shape('v2', 2))
  cluster.settleWithin()
  t.same(versions(cluster, web), [2, 2, 2, 2])
  cluster.update(web, shape('v3', 3))
  cluster.settleWithin()
  t.same(versions(cluster, web), [2, 2, 2, 2], 'a task with 3 CPUs does not fit in place of one with 2')
  t.equal(cluster.running(web).length, 4)
})

t.test('scaling and labels restart nothing', async (t) => {
  const { cluster, web } = running({ replicas: 3 })
  const before = cluster.tasks(web)
  cluster.update(web, { replicas: 5, labels: { team: 'a' } })
  cluster.settle()
  t.same(cluster.tasks(web).slice(0, 3), before)
})

t.test('another placement moves only the tasks it excludes, one at a time', async (t) => {
  const { cluster, web } = running({ replicas: 3 })
  cluster.update(web, { replicas: 3, placement: { constraints: ['node.labels.zone == eu'] } })
  cluster.settleWithin()
  t.same(
    cluster.meantToRun(web).map(({ node, generation }) => `${node?.slice(0, 3)} ${generation}`),
    ['eu1 1', 'eu2 1', 'eu1 2'],
  )
  t.ok(cluster.running(web).every((task) => isCurrent(cluster.tables, task)))
})

t.test('a lower maxPerNode moves only the excess tasks', async (t) => {
  const cluster = new BenchCluster()
  const [first] = cluster.nodes(1) as [string]
  const web = cluster.service('web', { replicas: 3 })
  cluster.settle()
  cluster.node('n1')
  cluster.node('n2')
  cluster.update(web, { replicas: 3, placement: { maxPerNode: 1 } })
  cluster.settleWithin()
  t.same(
    cluster.running(web).map(({ node, generation }) => [node === first, generation]),
    [
      [false, 2],
      [false, 2],
      [true, 1],
    ],
  )
})

t.test('changing only the restart policy restarts nothing, and applies to later failures', async (t) => {
  const { cluster, web } = running({ replicas: 2 })
  cluster.update(web, { replicas: 2, restart: { delayMs: 100 } })
  t.same(cluster.passOverTasks(), [])
  cluster.observe(cluster.meantToRun(web)[0] as Task, 'failed')
  cluster.settle()
  cluster.observe(cluster.inSlot(web, 1).at(-1) as Task, 'failed')
  cluster.planServices()
  t.equal(cluster.inSlot(web, 1).at(-1)?.startAfterMs, cluster.nowMs + 100)
})

t.test('a spec that changes back midway leaves the untouched slots alone', async (t) => {
  const { cluster, web } = running({ replicas: 3 })
  cluster.update(web, { replicas: 3, task: { command: ['v2'] } })
  cluster.settle()
  cluster.update(web, { replicas: 3 })
  cluster.settleWithin()
  t.same(
    cluster.meantToRun(web).map(({ generation }) => generation),
    [3, 1, 1],
  )
})

for (const [how, lose] of [
  ['is down', (cluster: BenchCluster, node: string) => cluster.nodeState(node, 'down')],
  ['was removed', (cluster: BenchCluster, node: string) => cluster.apply({ op: 'node.remove', id: node })],
] as const) {
  t.test(`a slot whose node ${how}, and that fits nowhere else, does not hold later updates up`, async (t) => {
    const { cluster, web } = running({ replicas: 3, placement: { maxPerNode: 1 } })
    lose(cluster, cluster.meantToRun(web)[0]?.node as string)
    cluster.settle()
    t.equal(cluster.running(web).length, 2)
    cluster.update(web, { replicas: 3, placement: { maxPerNode: 1 }, task: { command: ['v2'] } })
    cluster.settle()
    const served = (): number[] => cluster.running(web).map(({ specVersion }) => specVersion)
    t.same(served(), [1, 1], 'the update first waits for the lost slot to find another node')
    cluster.nowMs = cluster.wakeAtMs() as number
    cluster.settleWithin()
    t.same(served(), [2, 2])
  })
}

t.test('a slot that lost its node while the wall clock was a day ahead does not block updates for a day', async (t) => {
  const { cluster, web } = running({ replicas: 3, placement: { maxPerNode: 1 } })
  cluster.shiftWallClock(24 * 3_600_000)
  cluster.nodeState(cluster.meantToRun(web)[0]?.node as string, 'down')
  cluster.settle()
  cluster.shiftWallClock(-24 * 3_600_000)
  cluster.update(web, { replicas: 3, placement: { maxPerNode: 1 }, task: { command: ['v2'] } })
  const beganMs = cluster.nowMs
  cluster.settleWithin()
  t.same(
    cluster.running(web).map(({ specVersion }) => specVersion),
    [2, 2],
  )
  t.ok(cluster.nowMs - beganMs < 60_000)
})

t.test('a slot whose node lost its label, and that fits nowhere else, does not hold later updates up', async (t) => {
  for (const task of [{ command: ['v1'] }, { command: ['v1'], selfFenceAfterMs: 10_000 }]) {
    const shape = { replicas: 3, placement: { maxPerNode: 1, constraints: ['node.labels.zone == eu'] } }
    const cluster = new BenchCluster()
    for (const name of ['a', 'b', 'c']) cluster.node(name, { labels: { zone: 'eu' } })
    const web = cluster.service('web', { ...shape, task })
    cluster.settle()
    const id = cluster.meantToRun(web)[0]?.node as string
    cluster.apply({ op: 'node.update', id, labels: { zone: 'us' } })
    cluster.settle()
    t.equal(cluster.running(web).length, 2)
    cluster.update(web, { ...shape, task: { ...task, command: ['v2'] } })
    cluster.settle()
    cluster.nowMs = cluster.wakeAtMs() as number
    cluster.settleWithin()
    t.same(
      cluster.running(web).map(({ specVersion }) => specVersion),
      [2, 2],
    )
  }
})

t.test('nodes that are paused and labelled anew lose no task to an update', async (t) => {
  const shape = (zone: string): ServiceShape => ({
    replicas: 3,
    placement: { constraints: [`node.labels.zone == ${zone}`] },
    task: { command: [`for-${zone}`] },
  })
  const cluster = new BenchCluster()
  const nodes = ['a', 'b', 'c'].map((name) => cluster.node(name, { labels: { zone: 'eu' } }))
  const web = cluster.service('web', shape('eu'))
  cluster.settle()
  for (const id of nodes) cluster.apply({ op: 'node.update', id, availability: 'pause', labels: { zone: 'us' } })
  cluster.update(web, shape('us'))
  for (let minute = 0; minute < 5; minute++) {
    cluster.settle()
    cluster.nowMs += 60_000
  }
  t.equal(cluster.running(web).length, 3)
})

t.test('without restarts, a task that lost its node does not block the update, but one that failed does', async (t) => {
  for (const isLost of [true, false]) {
    const { cluster, web } = running({ replicas: 3, restart: { when: 'none' } })
    cluster.nowMs += 60_000
    cluster.update(web, { replicas: 3, restart: { when: 'none' }, task: { command: ['v2'] }, update: { onFailure: 'pause' } })
    while (cluster.running(web)[0]?.specVersion !== 2) {
      cluster.plan()
      cluster.obey()
    }
    const first = cluster.meantToRun(web)[0] as Task
    if (isLost) cluster.nodeState(first.node as string, 'down')
    else cluster.observe(first, 'failed')
    cluster.settleWithin()
    const left = cluster.running(web).map(({ specVersion }) => specVersion)
    t.same([...new Set(left)], [isLost ? 2 : 1])
  }
})

t.test('a version that crashes soon after its start costs few slots, however often it is tried', async (t) => {
  for (const uptimeMs of [1_000, 4_000, 6_000, 12_000] as const) {
    const { cluster, web } = running({ replicas: 6 })
    cluster.nowMs += 60_000
    cluster.update(web, { replicas: 6, task: { command: ['crashes'] } })
    const began = new Map<number, number>()
    for (const endMs = cluster.nowMs + 600_000; cluster.nowMs < endMs; cluster.nowMs += 500) {
      cluster.settle()
      for (const { handle, specVersion, observed } of cluster.running(web)) {
        if (specVersion === 1 || observed !== 'running') continue
        const sinceMs = began.get(handle) ?? cluster.nowMs
        began.set(handle, sinceMs)
        if (cluster.nowMs - sinceMs >= uptimeMs) cluster.apply(failure(handle))
      }
    }
    const old = cluster.running(web).filter(({ specVersion }) => specVersion === 1).length
    // The number of updated slots doubles for every 5 s that the new tasks survive: one, two, then four of the six.
    t.equal(old, { 1000: 5, 4000: 5, 6000: 4, 12000: 2 }[uptimeMs], `of six ${old} are left where it lives ${uptimeMs} ms`)
  }
})

t.test('a healthy version rolls out in steps that double', async (t) => {
  // Columns: the replicas, and the number of 5 s waits that the update takes. The last one watches the final step.
  for (const [replicas, steps] of [
    [1, 1],
    [3, 3],
    [6, 4],
    [30, 6],
  ] as const) {
    const { cluster, web } = running({ replicas })
    cluster.nowMs += 60_000
    cluster.update(web, { replicas, task: { command: ['v2'] } })
    const beganMs = cluster.nowMs
    cluster.settleWithin()
    t.same([...new Set(versions(cluster, web))], [2])
    t.equal(cluster.nowMs - beganMs, steps * 5_000, `${replicas} slots`)
  }
})

t.test('setting the wall clock back does not block an update', async (t) => {
  const { cluster, web } = running({ replicas: 3 })
  cluster.update(web, { replicas: 3, task: { command: ['v2'] } })
  cluster.settle()
  cluster.shiftWallClock(-3_600_000)
  cluster.settleWithin()
  t.same(versions(cluster, web), [2, 2, 2])
})

t.test('on a full cluster, capacity freed by an update does not go to other services', async (t) => {
  const task = (command: string) => ({ command: [command], resources: { reserve: { cpus: 1 } } })
  const cluster = new BenchCluster()
  cluster.node('a', { cpus: 4 })
  const web = cluster.service('web', { replicas: 4, task: task('v1') })
  cluster.settle()
  const jobs = cluster.service('jobs', { replicas: 4, task: task('job') })
  cluster.settle()
  cluster.update(web, { replicas: 4, task: task('v2') })
  cluster.settleWithin()
  t.same(versions(cluster, web), [2, 2, 2, 2])
  t.equal(cluster.running(web).length, 4)
  t.equal(cluster.running(jobs).length, 0)
})

t.test('an update whose maxPerNode leaves a slot without capacity is rolled back', async (t) => {
  const cluster = new BenchCluster()
  cluster.nodes(3)
  const web = cluster.service('web', { replicas: 4 })
  cluster.settle()
  const placement = { maxPerNode: 1 }
  cluster.update(web, { replicas: 4, placement })
  cluster.settleWithin()
  t.equal(cluster.running(web).length, 3)
  cluster.update(web, { replicas: 4, placement, task: { command: ['v2'] } })
  cluster.settleWithin(600_000)
  t.match(cluster.tables.service(web)?.rollout, { phase: 'rolled-back', rollback: { to: 1, failure: /most tasks allowed/ } })
  t.equal(cluster.running(web).length, 4)
})

t.test('a one-off task that was moved off its node does not hold the update up', async (t) => {
  for (const change of [{ availability: 'drain' }, { labels: { zone: 'us' } }] as const) {
    const shape = (command: string): ServiceShape => ({
      replicas: 3,
      restart: { when: 'none' },
      placement: { constraints: ['node.labels.zone == eu'] },
      task: { command: [command] },
    })
    const cluster = new BenchCluster()
    for (const name of ['a', 'b', 'c']) cluster.node(name, { labels: { zone: 'eu' } })
    const web = cluster.service('web', shape('v1'))
    cluster.settle()
    cluster.update(web, shape('v2'))
    cluster.settle()
    const [first] = cluster.running(web)
    t.equal(first?.specVersion, 2)
    cluster.apply({ op: 'node.update', id: first?.node as string, ...change })
    cluster.settleWithin()
    t.same(
      cluster.running(web).map(({ specVersion }) => specVersion),
      [2, 2, 2],
    )
  }
})

t.test('an update waits for capacity to be freed, however long the old tasks take to stop', async (t) => {
  const task = (command: string) => ({ command: [command], stopGraceMs: 120_000, resources: { reserve: { cpus: 1 } } })
  const cluster = new BenchCluster()
  for (const name of ['a', 'b', 'c', 'd']) cluster.node(name, { cpus: 1 })
  const web = cluster.service('web', { replicas: 4, task: task('v1') })
  cluster.settle()
  cluster.nowMs += 60_000
  cluster.update(web, { replicas: 4, task: task('v2') })
  for (let second = 0; second < 110; second++) {
    cluster.plan()
    cluster.obey(({ desired }) => desired === 'running') // stopping tasks are slow to end
    cluster.nowMs += 1_000
  }
  t.equal(cluster.running(web).length, 3)
})

t.test('tasks kept through a placement change keep their capacity during an update on a full cluster', async (t) => {
  const shape = (label: string, command: string): ServiceShape => ({
    replicas: 4,
    placement: { constraints: [`node.labels.${label} == eu`] },
    task: { command: [command], resources: { reserve: { cpus: 1 } } },
  })
  const cluster = new BenchCluster()
  const node = cluster.node('a', { cpus: 4, labels: { zone: 'eu', region: 'eu' } })
  const web = cluster.service('web', shape('zone', 'v1'))
  cluster.settle()
  const jobs = cluster.service('jobs', { replicas: 4, task: { command: ['job'], resources: { reserve: { cpus: 1 } } } })
  cluster.update(web, shape('region', 'v1'))
  cluster.settle()
  cluster.apply({ op: 'node.update', id: node, labels: { zone: null } })
  cluster.update(web, shape('region', 'v2'))
  cluster.settleWithin(300_000)
  t.same([cluster.running(web).length, cluster.running(jobs).length], [4, 0])
})

t.test('without restarts, a task that crashes while waiting to move does not block the others', async (t) => {
  const shape = (zone: string): ServiceShape => ({
    replicas: 3,
    restart: { when: 'none' },
    placement: { constraints: [`node.labels.zone == ${zone}`] },
  })
  const cluster = new BenchCluster()
  for (const name of ['a', 'b', 'c']) cluster.node(name, { labels: { zone: 'eu' } })
  for (const name of ['d', 'e', 'f']) cluster.node(name, { labels: { zone: 'us' } })
  const web = cluster.service('web', shape('eu'))
  cluster.settle()
  cluster.update(web, shape('us'))
  cluster.settle()
  cluster.apply(failure((cluster.inSlot(web, 3).at(-1) as Task).handle))
  cluster.settleWithin()
  const zones = cluster.running(web).map(({ node }) => cluster.tables.node(node as string)?.labels.zone)
  t.same(zones, ['us', 'us', 'us'])
})

t.test('an update that fits on no node stops no task, even with maxPerNode', async (t) => {
  for (const isPaused of [false, true]) {
    const cluster = new BenchCluster()
    const nodes = cluster.nodes(4, { labels: { zone: 'eu' } })
    const web = cluster.service('web', { replicas: 4, placement: { maxPerNode: 1 } })
    cluster.settle()
    if (isPaused) for (const id of nodes) cluster.apply({ op: 'node.update', id, availability: 'pause' })
    const constraints = isPaused ? [] : ['node.labels.zone == mars']
    cluster.update(web, { replicas: 4, placement: { maxPerNode: 1, constraints }, task: { command: ['v2'] } })
    cluster.settleWithin(600_000)
    t.equal(cluster.running(web).length, 4)
  }
})

t.test('an update that an old release began without a rollout record is completed, one slot at a time', async (t) => {
  const cluster = new BenchCluster({ level: 2 })
  const nodes = cluster.nodes(3)
  const web = cluster.service('web', { replicas: 3 })
  const create = (specVersion: number, slotTo: number, desired: 'ready' | 'running'): void =>
    cluster.apply({ op: 'tasks.create', service: web, specVersion, slotFrom: 1, slotTo, desired })
  create(1, 3, 'running')
  cluster.apply({ op: 'tasks.assign', tasks: [1, 2, 3], nodes })
  cluster.obey()
  cluster.update(web, { replicas: 3, task: { command: ['v2'] } })
  cluster.apply({ op: 'tasks.desire', tasks: [1], desired: 'shutdown' })
  create(2, 1, 'ready')
  cluster.apply({ op: 'cluster.level', level: minimumLevel })
  let least = 3
  for (let second = 0; second < 60; second++) {
    cluster.plan()
    least = Math.min(least, cluster.running(web).length)
    cluster.obey()
    cluster.nowMs += 1_000
  }
  t.same([versions(cluster, web), cluster.running(web).length, least], [[2, 2, 2], 3, 2])
})

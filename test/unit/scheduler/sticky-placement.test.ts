/**
 * Tests that a replacement task stays on its node if the image declares a VOLUME (an image volume), whose data is on that node.
 * The cluster is simulated: `observe` reports a task's state, and `settle` runs the planners and moves tasks to their desired
 * states.
 */

import t from 'tap'
import { releaseLevel } from '../../../lib/base/version.js'
import type { Task } from '../../../lib/model/tasks/task.js'
import { manyFailuresThreshold } from '../../../lib/scheduler/rank.js'
import { placementSteps } from '../../../lib/scheduler/scheduler.js'
import type { BenchCluster, ServiceShape } from '../control/orchestrator/bench-cluster.js'
import { clusterOfThree } from './data-cluster.js'

const shapeOf = (image: string, more: object = {}): ServiceShape => ({
  replicas: 1,
  restart: { delayMs: 0 },
  task: { image, ...more },
})

/**
 * A database on a node (`owner`) that also runs other tasks, so that spreading alone would move it. The operation
 * `service.imageVolumes` records that its image has a VOLUME.
 */
function database({ level = releaseLevel, hasVolume = true, task = {} } = {}) {
  const { cluster } = clusterOfThree(level)
  const db = cluster.service('db', shapeOf('db:1', task))
  cluster.settle()
  const node = () => cluster.running(db)[0]?.node
  const owner = node() as string
  cluster.service('others', { replicas: 3, task: { image: 'web' }, placement: { constraints: [`node.id == ${owner}`] } })
  if (hasVolume) cluster.apply({ op: 'service.imageVolumes', id: db, specVersion: 1 })
  cluster.settle()
  const crash = (): void => {
    cluster.observe(cluster.running(db)[0] as Task, 'failed')
    cluster.nowMs += 60_000
    cluster.settle()
  }
  return { cluster, db, owner, node, crash }
}

t.test('a crashed task with an image volume restarts on its node, until it has failed there many times', async (t) => {
  const { owner, node, crash } = database()
  crash()
  t.equal(node(), owner)
  const plain = database({ hasVolume: false })
  plain.crash()
  t.not(plain.node(), plain.owner)
  const { cluster, db, owner: first } = database()
  const nodes = Array.from({ length: manyFailuresThreshold }, () => {
    cluster.observe(cluster.running(db)[0] as Task, 'failed')
    cluster.nowMs += 1_000
    cluster.settle()
    return cluster.running(db)[0]?.node === first
  })
  t.same(nodes, [true, true, true, true, false])
})

t.test('a rejection while the Docker engine is down moves no other slot away from its data', async (t) => {
  const { cluster } = clusterOfThree()
  const db = cluster.service('db', { ...shapeOf('db:1'), replicas: 6 })
  cluster.settle()
  cluster.apply({ op: 'service.imageVolumes', id: db, specVersion: 1 })
  const owner = cluster.running(db)[0]?.node
  const slots = cluster.running(db).flatMap(({ node, slot }) => (node === owner ? slot : []))
  const lastIn = (slot = 0) => cluster.inSlot(db, slot).at(-1) as Task
  const end = (slot: number | undefined, state: 'failed' | 'rejected'): void => {
    const message = 'its Docker engine stopped or restarted'
    cluster.nowMs += 60_000
    cluster.apply({ op: 'tasks.observe', updates: [{ task: lastIn(slot).handle, state, message }] })
    cluster.plan()
  }
  end(slots[0], 'failed')
  end(slots[0], 'rejected')
  end(slots[1], 'failed')
  t.same(
    slots.map((slot) => lastIn(slot).node === owner),
    [false, true],
  )
})

t.test('an updated task stays on its node, even if it needs the capacity of its predecessor', async (t) => {
  for (const task of [{}, { resources: { reserve: { cpus: 6 } } }]) {
    const { cluster, db, owner } = database({ task })
    cluster.update(db, shapeOf('db:2', task))
    cluster.settle()
    cluster.nowMs += 1_000
    cluster.settle()
    t.match(cluster.running(db), [{ node: owner, specVersion: 2 }], JSON.stringify(task))
  }
})

t.test('a published port makes an update start-first only without an image volume', async (t) => {
  const published = (image: string): ServiceShape => ({ ...shapeOf(image), ports: [{ target: 5432, published: 5432 }] })
  for (const hasVolume of [true, false]) {
    const { cluster } = clusterOfThree()
    const db = cluster.service('db', published('db:1'))
    if (hasVolume) cluster.apply({ op: 'service.imageVolumes', id: db, specVersion: 1 })
    cluster.settle()
    cluster.update(db, published('db:2'))
    cluster.plan()
    // In a stop-first update, the new task waits in `ready` until the old one has stopped.
    t.equal(cluster.tasks(db).at(-1)?.desired, hasVolume ? 'ready' : 'running')
  }
})

t.test('a version with the same image inherits what is known about its VOLUME', async (t) => {
  const { cluster, db } = database()
  cluster.apply({ op: 'service.restart', id: db, tasks: 'all' })
  const known = ['db:1', 'db:2'].map((image) => {
    cluster.update(db, { ...shapeOf(image), restart: { delayMs: 1 } })
    return cluster.tables.service(db)?.imageVolumesVersion
  })
  // `imageVolumesVersion` is the newest spec version known to have a VOLUME. The restart made version 2. Version 3 has the same
  // image and inherits it, but version 4 has another.
  t.same(known, [3, 3])
})

t.test('an image volume holds no task on a node that is down or no longer suits', async (t) => {
  const down = database()
  down.cluster.apply({ op: 'node.status', id: down.owner, state: 'down', message: '' })
  down.cluster.nowMs += 60_000
  down.cluster.settle()
  t.not(down.cluster.tasks(down.db).at(-1)?.node ?? down.owner, down.owner)
  const { cluster, db, owner, node } = database()
  cluster.update(db, { ...shapeOf('db:1'), placement: { constraints: [`node.id != ${owner}`] } })
  cluster.settle()
  t.not(node() ?? owner, owner)
})

t.test('a single container that started below feature level 5 also stays on its node', async (t) => {
  // Below level 5, image volumes are not recorded, so the container may have one.
  const { cluster, owner, node, crash } = database({ level: 4, hasVolume: false })
  cluster.apply({ op: 'cluster.level', level: releaseLevel })
  crash()
  t.equal(node(), owner)
})

/** Runs one pass of the scheduler as the leader does, and makes a change in the pause after its first assignment. */
function placeAround(cluster: BenchCluster, change: () => void): void {
  let hasChanged = false
  for (const { ops } of placementSteps(cluster.tables, cluster.nowMs)) {
    if (ops.length === 0) continue
    cluster.apply(...ops)
    if (!hasChanged) change()
    hasChanged = true
  }
}

/** Each keeps the next task of the database off its node, and returns a function that lets it back. */
const hindrances: Record<string, (world: ReturnType<typeof database>) => () => void> = {
  'its host boots': ({ cluster, db, owner }) => {
    cluster.apply({ op: 'node.shutdown', id: owner, isShuttingDown: true })
    cluster.observe(cluster.running(db)[0] as Task, 'failed')
    return () => cluster.apply({ op: 'node.shutdown', id: owner, isShuttingDown: false })
  },
  'its node responds again': ({ cluster, db, owner }) => {
    cluster.nodeState(owner, 'degraded')
    cluster.observe(cluster.running(db)[0] as Task, 'failed')
    return () => cluster.nodeState(owner, 'ready')
  },
  'its predecessor frees the capacity': ({ cluster, db }) => {
    const predecessor = cluster.running(db)[0] as Task
    cluster.update(db, shapeOf('db:2', { resources: { reserve: { cpus: 6 } } }))
    return () => cluster.observe(predecessor, 'shutdown')
  },
}

for (const [name, hinder] of Object.entries(hindrances)) {
  t.test(`a task stays with its image volume if ${name} during a pass of the scheduler`, async (t) => {
    const world = database({ task: { resources: { reserve: { cpus: 6 } } } })
    const { cluster, db, owner } = world
    // The pass places this service's replacement before the database's.
    const app = cluster.service('app', shapeOf('app:1'))
    cluster.settle()
    cluster.observe(cluster.running(app)[0] as Task, 'failed')
    const release = hinder(world)
    cluster.nowMs += 60_000
    cluster.planServices()
    placeAround(cluster, release)
    cluster.settle()
    t.match(cluster.running(db), [{ node: owner, generation: 2 }])
  })
}

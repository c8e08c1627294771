import t from 'tap'
import { decode, encode } from '../../../../lib/base/wire/codec.js'
import { requestedRollback } from '../../../../lib/control/orchestrator/index.js'
import { keptRows } from '../../../../lib/features/backup/kept-rows.js'
import type { Task } from '../../../../lib/model/tasks/task.js'
import { brokenInvariants, findTask } from '../../../../lib/protocol/store/index.js'
import { packRow, unpackRow } from '../../../../lib/protocol/store/row-codec.js'
import { World } from './world.js'

function back(world: World, to?: number): World {
  world.apply(requestedRollback(world.tables, world.web, to))
  return world.run()
}

const specRows = (world: World) => [...world.tables.rows()].filter(({ kind }) => kind === 'spec')

t.test('any of the last five versions can be restored', async (t) => {
  const world = new World({})
  t.throws(() => back(world), { code: 'ERR_SKEIN_PRECONDITION', message: /no earlier version/ })
  for (let version = 2; version <= 8; version++) world.deploy(`v${version}`).run()
  t.throws(() => back(world, 2), { code: 'ERR_SKEIN_INVALID_OPTION', message: /to: .*\(3, 4, 5, 6, 7\), got 2/ })
  t.strictSame(back(world, 3).serving, ['v3'])
  t.strictSame(back(world).serving, ['v8'], 'a second rollback undoes the first')
  t.throws(() => back(world.deploy('crashes').run()), { message: /rolled back to version 10 already.*--to/ })
  t.strictSame(back(world.deploy('v8')).serving, ['v3'], 'after another deploy, failed and equal versions are skipped')
  world.apply({ op: 'service.retire', id: world.id })
  t.strictSame([brokenInvariants(world.tables), world.run().tables.taskCount(), specRows(world)], [[], 0, []])
})

t.test('the last good version outlives any number of bad ones', async (t) => {
  const world = new World({ replicas: 2 })
  for (let count = 0; count < 8; count++) world.deploy('hangs', { task: { env: { N: `${count}` } } }).run(1_000)
  t.strictSame(world.run().serving, ['v1', 'v1'])
})

t.test('a rollback restores the replicas of the version, unless the service was scaled since', async (t) => {
  t.equal(back(new World({ replicas: 2 }).deploy('v2', { replicas: 4 }).run()).serving.length, 2)
  t.equal(back(new World({ replicas: 2 }).deploy('v2').deploy('v2', { replicas: 4 }).run()).serving.length, 4)
})

t.test('a version returns with its config, or names the config that is gone', async (t) => {
  const world = new World({})
  const id = 'config000000'
  world.apply({ op: 'config.create', id, name: 'app', labels: {}, data: Uint8Array.of(1) })
  back(
    world
      .deploy('v2', { task: { configs: ['app'] } })
      .run()
      .deploy('v3')
      .run(),
  )
  t.match(world.tables.spec(world.id, world.web.specVersion)?.task.configs, [{ id }])
  world.deploy('crashes').apply({ op: 'config.remove', id })
  t.match(world.run(5_000).rollout, { phase: 'paused', reason: /cannot be restored: config app/ })
})

t.test('a failed restart of all tasks leaves the other tasks alone', async (t) => {
  const world = new World({ replicas: 3 })
  world.apply({ op: 'service.restart', id: world.id, tasks: 'all' })
  world.observe(world.run(1_000).running(world.id)[0] as Task, 'failed')
  t.strictSame(
    [world.run().rollout.phase, world.running(world.id).map(({ generation }) => generation)],
    ['rolled-back', [3, 1, 1]],
  )
})

t.test('rollouts, kept versions and drains survive snapshots, and kept versions backups', async (t) => {
  const world = new World({ replicas: 2 }).deploy('crashes').run(4_000).drain('n2')
  const rows = [...world.tables.rows()].filter(({ kind }) => ['service', 'spec', 'node', 'task'].includes(kind))
  t.strictSame(
    rows.map((row) => unpackRow(decode(encode(packRow(row)), 2 ** 20), 'row')),
    rows,
  )
  t.strictSame(
    [...keptRows(rows, () => new Uint8Array())].filter(({ kind }) => kind === 'spec'),
    specRows(world),
  )
})

t.test('a task that outlives its failed successor keeps its name and its restart policy', async (t) => {
  for (const [when, end] of [
    ['none', 'failed'],
    ['on-failure', 'complete'],
  ] as const) {
    const world = new World({ restart: { when } }).deploy('missing').run()
    const task = findTask(world.tables, 'web.1')
    t.match(task, { generation: 1, observed: 'running' })
    world.observe(task, end)
    t.strictSame(world.run().serving, [], when)
  }
})

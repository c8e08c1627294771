/**
 * Tests which earlier versions a service keeps, and what rolling back to one restores.
 *
 * `RolloutSimulation` runs one service with the command `v1`. `deploy(command)` updates it, `run(ms)` advances time, and
 * `serving` lists the running tasks' commands. `hangs` never gets healthy, `crashes` fails after 3 s, and `missing` cannot start.
 */
import t from 'tap'
import { decode, encode } from '../../../../../lib/base/wire/codec.js'
import { requestedRollback } from '../../../../../lib/control/orchestrator/index.js'
import { rowsToBackUp } from '../../../../../lib/features/backup/backup-rows.js'
import type { Task } from '../../../../../lib/model/tasks/task.js'
import { brokenInvariants } from '../../../../../lib/protocol/store/invariants.js'
import { findTask } from '../../../../../lib/protocol/store/queries.js'
import { packRow, unpackRow } from '../../../../../lib/protocol/store/row-codec.js'
import { RolloutSimulation } from './simulation.js'

function rollBack(sim: RolloutSimulation, to?: number): RolloutSimulation {
  sim.apply(requestedRollback(sim.tables, sim.web, to))
  return sim.run()
}

const specRows = (sim: RolloutSimulation) => [...sim.tables.rows()].filter(({ kind }) => kind === 'spec')

t.test('any of the last five versions can be restored', async (t) => {
  const sim = new RolloutSimulation({})
  t.throws(() => rollBack(sim), { code: 'ERR_SKEIN_PRECONDITION', message: /no earlier version/ })
  for (let version = 2; version <= 8; version++) sim.deploy(`v${version}`).run()
  t.throws(() => rollBack(sim, 2), { code: 'ERR_SKEIN_INVALID_OPTION', message: /to: .*\(3, 4, 5, 6, 7\), got 2/ })
  t.strictSame(rollBack(sim, 3).serving, ['v3'])
  t.strictSame(rollBack(sim).serving, ['v8'], 'a second rollback undoes the first')
  t.throws(() => rollBack(sim.deploy('crashes').run()), { message: /rolled back to version 10 already.*--to/ })
  t.strictSame(rollBack(sim.deploy('v8')).serving, ['v3'], 'after another deploy, failed and equal versions are skipped')
  // Removing the service must also remove its tasks and all of its stored specs.
  sim.apply({ op: 'service.retire', id: sim.id })
  t.strictSame([brokenInvariants(sim.tables), sim.run().tables.taskCount(), specRows(sim)], [[], 0, []])
})

t.test('the last good version outlives any number of bad ones', async (t) => {
  const sim = new RolloutSimulation({ replicas: 2 })
  for (let count = 0; count < 8; count++) sim.deploy('hangs', { task: { env: { N: `${count}` } } }).run(1_000)
  t.strictSame(sim.run().serving, ['v1', 'v1'])
})

t.test('a rollback restores the replicas of the version, unless the service was scaled since', async (t) => {
  t.equal(rollBack(new RolloutSimulation({ replicas: 2 }).deploy('v2', { replicas: 4 }).run()).serving.length, 2)
  t.equal(rollBack(new RolloutSimulation({ replicas: 2 }).deploy('v2').deploy('v2', { replicas: 4 }).run()).serving.length, 4)
})

t.test('a rollback restores a version’s config, or pauses and names the config if it was removed', async (t) => {
  const sim = new RolloutSimulation({})
  const id = 'config000000'
  sim.apply({ op: 'config.create', id, name: 'app', labels: {}, data: Uint8Array.of(1) })
  rollBack(
    sim
      .deploy('v2', { task: { configs: ['app'] } })
      .run()
      .deploy('v3')
      .run(),
  )
  t.match(sim.tables.spec(sim.id, sim.web.specVersion)?.task.configs, [{ id }])
  sim.deploy('crashes').apply({ op: 'config.remove', id })
  t.match(sim.run(5_000).rollout, { phase: 'paused', reason: /cannot be restored: config app/ })
})

t.test('a failed restart of all tasks leaves the other tasks alone', async (t) => {
  const sim = new RolloutSimulation({ replicas: 3 })
  sim.apply({ op: 'service.restart', id: sim.id, tasks: 'all' })
  sim.observe(sim.run(1_000).running(sim.id)[0] as Task, 'failed')
  // `generation` counts a replica's tasks. Only the first replica was replaced: once by the restart, and once by the rollback.
  t.strictSame([sim.run().rollout.phase, sim.running(sim.id).map(({ generation }) => generation)], ['rolled-back', [3, 1, 1]])
})

t.test('rollouts, kept versions and drains survive a snapshot, and kept versions also survive a backup', async (t) => {
  const sim = new RolloutSimulation({ replicas: 2 }).deploy('crashes').run(4_000).drain('n2')
  const rows = [...sim.tables.rows()].filter(({ kind }) => ['service', 'spec', 'node', 'task'].includes(kind))
  t.strictSame(
    rows.map((row) => unpackRow(decode(encode(packRow(row)), 2 ** 20), 'row')),
    rows,
  )
  t.strictSame(
    [...rowsToBackUp(rows, () => new Uint8Array())].filter(({ kind }) => kind === 'spec'),
    specRows(sim),
  )
})

t.test('a task that outlives its failed successor keeps its name and its restart policy', async (t) => {
  for (const [when, end] of [
    ['none', 'failed'],
    ['on-failure', 'complete'],
  ] as const) {
    const sim = new RolloutSimulation({ restart: { when } }).deploy('missing').run()
    const task = findTask(sim.tables, 'web.1')
    t.match(task, { generation: 1, observed: 'running' })
    sim.observe(task, end)
    t.strictSame(sim.run().serving, [], when)
  }
})

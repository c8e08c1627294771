/** A deploy replaces an unproven version, and then waits for the promotion of a dependency. */
import t from 'tap'
import { instantReports } from '../../../../lib/model/tasks/reports.js'
import { type Task, taskId } from '../../../../lib/model/tasks/task.js'
import { decide } from '../../../../lib/protocol/store/nouns/service/decide.js'
import { specOf } from '../bench-cluster.js'
import { running, World } from './world.js'

function superseding(command: string): World {
  const world = new World({ replicas: 1, update: { order: 'stop-first' } }, { level: 9 })
  for (const [op, version] of [
    ['service.create', 'v1'],
    ['service.update', 'v2'],
  ] as const) {
    const spec = specOf('api', running(version, { replicas: 2, update: { canary: { promote: 'manual' } } }))
    world.apply(...decide(world.tables, [{ op, id: 'api000000000', spec }]))
    world.run(60_000)
  }
  return world
    .deploy(command)
    .run(900)
    .deploy('v3', { dependsOn: ['api'] })
}

const waits = { phase: 'updating', reason: /^waits for the promotion of api$/ }

t.test('it waits without a deadline while the unproven version works', async (t) => {
  t.match(superseding('v2').run().rollout, waits)
})

t.test('it waits without a deadline while the task is unknown', async (t) => {
  const world = superseding('v2')
  const gaps = new Map([[taskId(world.running(world.id)[0] as Task), { sinceMs: world.nowMs, why: 'the engine is away' }]])
  world.silence = Object.assign(() => 0, { reports: { ...instantReports, gapsOn: () => gaps } })
  t.match(world.run().rollout, waits)
})

for (const command of ['hangs', 'crashes', 'wavers'])
  t.test(`it rolls back if the unproven version ${command}`, async (t) => {
    const world = superseding(command).run()
    t.strictSame([world.rollout.phase, world.serving], ['rolled-back', ['v1']])
  })

/**
 * Tests the defaults, limits and validation of a service's `update` and `rollback` policies.
 *
 * `RolloutSimulation` runs one service: `deploy(command)` updates it, and `run` advances time. The command `crashes 4` crashes in
 * replica 4, and `missing` cannot start. `leastServing` is the fewest running replicas seen. `served` is a spec with a port that
 * the cluster chooses.
 */
import t from 'tap'
import {
  hasTooManyFailures,
  movesAllowed,
  policyOfSpec,
  stopsAllowed,
  updatesAllowed,
} from '../../../../../lib/control/orchestrator/rollout/policy.js'
import { TaskRanking } from '../../../../../lib/control/orchestrator/stops/task-ranking.js'
import { resolveServiceSpec } from '../../../../../lib/model/spec/resolve-service.js'
import { instantReports } from '../../../../../lib/model/tasks/reports.js'
import { defaultOrder } from '../../../../../lib/model/tasks/update-order.js'
import { RolloutSimulation, served } from './simulation.js'

const resolve = (rest: object) => resolveServiceSpec({ name: 'web', task: { command: ['x'] }, ...rest })
const policy = (rest: object) => policyOfSpec(resolve(rest), resolve(rest).resolved)

t.test('start-first is the default only where two tasks cannot collide', async (t) => {
  const image = { image: 'nginx' }
  const volume = { type: 'volume', source: 'data', target: '/data' }
  // Two tasks would collide on a fixed host port or a writable volume. A service without ports is stop-first too.
  for (const [rest, order] of [
    [{}, 'stop-first'],
    [served, 'start-first'],
    [{ ports: [{ published: 8080 }] }, 'start-first'],
    [{ ports: ['8080:80'] }, 'stop-first'],
    [{ task: image, ports: ['8080:80'] }, 'start-first'],
    [{ task: image, ports: [{ target: 80, published: 80, mode: 'host' }] }, 'stop-first'],
    [{ task: { ...image, mounts: [volume] }, ports: ['8080:80'] }, 'stop-first'],
    [{ task: { ...image, mounts: [{ ...volume, readOnly: true }] }, ports: ['8080:80'] }, 'start-first'],
  ] as const)
    t.equal(defaultOrder(resolve(rest).resolved.task), order, JSON.stringify(rest))
  // A self-fencing task, which stops itself when its node loses contact, must never overlap with its replacement.
  t.equal(policy({ ...served, task: { command: ['x'], selfFenceAfterMs: 5_000 } }).order, 'stop-first')
})

t.test('the limits follow from the policy and the counts', async (t) => {
  // Counts of replicas: `doubled` ones have a second task, `settling` ones have a new task that is still monitored, and `done`
  // ones are updated.
  const counts = { total: 100, serving: 98, down: 2, doubled: 1, settling: 4, done: 30 }
  // How many more replicas may now be stopped, moved and updated. The width is `parallelism`, or by default a tenth of the total.
  // - Stops: the width minus `down`, as far as `minRunning` allows.
  // - Moves: the stops (with start-first, the width) minus `doubled`.
  // - Updates: `parallelism` (by default `done`) minus `down`, `doubled` and `settling`; with stop-first, at most the moves.
  const limits = (rest: object) => [stopsAllowed, movesAllowed, updatesAllowed].map((limit) => limit(policy(rest), counts))
  t.strictSame(limits({}), [8, 7, 7])
  t.strictSame(limits(served), [8, 9, 23])
  t.strictSame(limits({ update: { parallelism: 8 } }), [6, 5, 1])
  t.strictSame(limits({ mode: { replicas: 100 }, availability: { minRunning: 99 } }), [0, 0, 0])
  t.strictSame(
    [3, 4].map((failed) => hasTooManyFailures(policy({ update: { maxFailureRatio: 0.3 } }), failed, 10)),
    [false, true],
  )
})

t.test('a rollback follows the rollback policy of the version that it abandons', async (t) => {
  // A parallelism of 0 replaces all replicas at once, so for a moment none runs.
  const sim = new RolloutSimulation({ replicas: 4 }).deploy('crashes 4', { rollback: { parallelism: 0 } }).run()
  t.strictSame([sim.rollout.phase, sim.leastServing], ['rolled-back', 0])
})

t.test('an invalid or contradictory field is refused with its path and the values that it accepts', async (t) => {
  for (const [rest, path, message] of [
    [{ update: { parallelism: -1 } }, 'update.parallelism', /0 for all/],
    [{ update: { delayMs: '5s' } }, 'update.delayMs', /milliseconds/],
    [{ update: { monitorMs: 0.5 } }, 'update.monitorMs', /whole number/],
    [{ update: { order: 'first' } }, 'update.order', /stop-first, start-first/],
    [{ update: { maxFailureRatio: 20 } }, 'update.maxFailureRatio', /from 0 to 1/],
    [{ update: { monitor: 1 } }, 'update.monitor', /monitorMs/],
    [{ rollback: { progressDeadlineMs: 0 } }, 'rollback.progressDeadlineMs', /from 1/],
    [{ rollback: { onFailure: 'rollback' } }, 'rollback.onFailure', /pause, continue/],
    [{ availability: { minRunning: 2 } }, 'availability.minRunning', /from 0 to 1/],
    [{ mode: { job: {} }, update: {} }, 'update', /job/],
    [{ task: { command: ['x'], selfFenceAfterMs: 5_000 }, update: { order: 'start-first' } }, 'update.order', /stop-first/],
  ] as const)
    t.throws(() => resolve(rest), { code: 'ERR_SKEIN_INVALID_SPEC', detail: { path }, message }, path)
})

t.test("a rollback that keeps the old tasks does not forget their image's VOLUME", async (t) => {
  const sim = new RolloutSimulation({ ...served, task: { image: 'db:1' } }, { drivers: ['docker'] })
  const order = () => new TaskRanking(sim.tables, sim.web, sim.nowMs, instantReports).policy.order
  // Records that the image of version 1 declares a VOLUME. That makes stop-first the default, because a task that started first
  // would get an empty volume.
  sim.apply({ op: 'service.imageVolumes', id: sim.id, specVersion: 1 })
  for (const image of ['db:typo', 'db:other-typo']) sim.deploy('missing', { task: { image } }).run()
  t.strictSame([sim.rollout.phase, sim.running(sim.id).map(({ specVersion }) => specVersion)], ['rolled-back', [1]])
  sim.deploy('v2', { task: { image: 'stateless:2' } })
  t.equal(order(), 'stop-first')
  sim.run().deploy('v3', { task: { image: 'stateless:3' } })
  t.equal(order(), 'start-first', 'start-first returns once an image without a VOLUME has been rolled out')
})

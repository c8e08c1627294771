/**
 * Tests canary deploys, in which a few tasks of a new version get a share of the requests until they are promoted or aborted.
 * `promote` is a time in ms (the state is then `watching`) or, by default, manual (`waiting`).
 *
 * `RolloutSimulation` runs one service with the command `v1`.
 * `deploy(command)` updates it, `run(ms)` advances time (ten minutes by default), and `serving` lists the running tasks'
 * commands. `crashes` fails after 3 s, `hangs` never gets healthy, `unready` never gets ready, and `wavers` is ready for 1 s
 * only.
 */

import t from 'tap'
import { seededRandom } from '../../../../../lib/base/random.js'
import { releaseLevel } from '../../../../../lib/base/version.js'
import { CatalogSource } from '../../../../../lib/control/dispatcher/catalog-source.js'
import { presentService } from '../../../../../lib/control/manager/api/present/present.js'
import { planServices, promotionOps, requestedAbort } from '../../../../../lib/control/orchestrator/index.js'
import { isServing } from '../../../../../lib/control/orchestrator/task-predicates.js'
import { resolveServiceSpec } from '../../../../../lib/model/spec/resolve-service.js'
import { type CanaryPolicy, periodOf } from '../../../../../lib/model/tasks/canary.js'
import { promotionBlocker, trafficFault } from '../../../../../lib/model/tasks/canary-traffic.js'
import { taskId } from '../../../../../lib/model/tasks/task.js'
import { emptyCatalog } from '../../../../../lib/model/traffic/catalog.js'
import { resolveServiceOps } from '../../../../../lib/protocol/store/resources/service/decide.js'
import { Balancer, CanaryCounter, Catalog } from '../../../../../lib/runtime/discovery/index.js'
import { runPlanner } from '../run-planner.js'
import { RolloutSimulation } from './simulation.js'

const routes = [{ host: 'web.test' }]

function simWith(canary: CanaryPolicy, { order = 'start-first', mode = { replicas: 3 } }: Options = {}): RolloutSimulation {
  return new RolloutSimulation({ mode, routes, update: { order, canary } })
}

interface Options {
  readonly order?: 'start-first' | 'stop-first'
  readonly mode?: 'global' | { readonly replicas: number }
}

const versions = ({ serving }: RolloutSimulation): string => serving.toSorted().join(' ')
const stateOf = ({ tables, web }: RolloutSimulation) => presentService(tables, web).rollout?.canary?.state

/** The routes and tasks that the leader would now send to every proxy. */
function catalogOf({ tables }: RolloutSimulation): Catalog {
  const [source, catalog] = [new CatalogSource(), new Catalog()]
  source.begin(tables)
  catalog.apply(source.reader()() ?? emptyCatalog)
  return catalog
}

/** By version, how many of 1,000 requests a proxy would send to it. */
function sharesOf(sim: RolloutSimulation, balance?: 'source' | 'round-robin'): Record<string, number> {
  const balancer = new Balancer(catalogOf(sim), seededRandom(1))
  const shares: Record<string, number> = {}
  for (let at = 0; at < 1_000; at++) {
    const task = sim.tables.taskById(balancer.pick({ service: sim.id, balance, source: `10.0.${at}` }, 0)?.id ?? '')
    const version = (task && sim.tables.spec(sim.id, task.specVersion)?.task.command[0]) ?? 'nobody'
    shares[version] = (shares[version] ?? 0) + 1
  }
  return shares
}

/**
 * Plans once with these request counts for the canary, and 5 errors in 500 requests for the old version. `requestedAtMs` is when
 * the leader fetched the counts, and `period` marks them as belonging to the current deploy.
 */
function planWithTraffic(sim: RolloutSimulation, requests: number, errors: number, requestedAtMs = sim.nowMs): RolloutSimulation {
  const traffic = { period: periodOf(sim.web), requestedAtMs, canary: { requests, errors }, old: { requests: 500, errors: 5 } }
  const { ops } = runPlanner((view, nowMs) => planServices(view, nowMs, undefined, () => traffic), sim.tables, sim.nowMs)
  if (ops.length > 0) sim.apply(...resolveServiceOps(sim.tables, ops))
  return sim
}

t.test('a canary fails on errors that are unlikely by chance, or on its rate from 50 requests on', async (t) => {
  // Columns: the canary's requests and errors, the old version's errors in 100 requests, the decision, and the error limit. A
  // canary fails only if it is worse than both the limit and the old version. It `waits` if the counts are inconclusive.
  for (const [requests, errors, oldErrors, decision, maxErrorRate = 0.05] of [
    [0, 0, 0, 'passes'],
    [10, 1, 0, 'passes'],
    [1, 1, 0, 'waits'],
    [2, 2, 0, 'waits'],
    [10, 2, 0, 'waits'],
    [3, 3, 0, 'fails'],
    [10, 5, 0, 'fails'],
    [49, 49, 0, 'fails'],
    [10, 5, 50, 'passes'],
    [30, 30, 100, 'waits'],
    [10, 1, 0, 'fails', 0],
    [10, 0, 0, 'passes', 1],
    [50, 3, 0, 'fails'],
    [100, 5, 0, 'passes'],
    [100, 30, 30, 'passes'],
    [100, 31, 30, 'fails'],
  ] as const) {
    const counts = { canary: { requests, errors }, old: { requests: 100, errors: oldErrors } }
    const found = trafficFault(counts, maxErrorRate) ? 'fails' : promotionBlocker(counts, maxErrorRate) ? 'waits' : 'passes'
    t.equal(found, decision, `${errors} of ${requests}, beside ${oldErrors} of 100`)
  }
})

t.test('a single error of the old version does not excuse a failing canary', async (t) => {
  t.ok(trafficFault({ canary: { requests: 100, errors: 90 }, old: { requests: 1, errors: 1 } }, 0.05))
})

t.test('requests that hang hold a promotion back until they are answered', async (t) => {
  const sim = simWith({ promote: 10_000 }).deploy('v2').run(8_000)
  const counter = new CanaryCounter(catalogOf(sim), 'proxy')
  const ends = sim.running(sim.id).map((task) => counter.sent(taskId(task)))
  t.equal(promotionBlocker(counter.reports()[0]!, 0.05), 'the canary has not answered 1 of 1 requests')
  for (const end of ends) end?.()
  t.equal(promotionBlocker(counter.reports()[0]!, 0.05), undefined)
})

t.test(
  'canaries whose error rate equals the limit rarely fail by chance, although they are judged after each of 49 requests',
  async (t) => {
    const random = seededRandom(7)
    const fails = (): boolean => {
      for (let requests = 1, errors = 0; requests < 50; requests++) {
        errors += Number(random() < 0.05)
        if (trafficFault({ canary: { requests, errors }, old: { requests: 0, errors: 0 } }, 0.05)) return true
      }
      return false
    }
    t.ok(Array.from({ length: 5_000 }, fails).filter(Boolean).length < 50)
  },
)

t.test('a manual canary keeps its share of the traffic indefinitely, and its promotion completes the rollout', async (t) => {
  // Columns: the update order, the mode, and the versions that run during the canary.
  for (const [order, mode, during] of [
    ['start-first', { replicas: 3 }, 'v1 v1 v1 v2'],
    ['stop-first', { replicas: 3 }, 'v1 v1 v2'],
    ['start-first', 'global', 'v1 v1 v1 v2'],
    ['stop-first', 'global', 'v1 v1 v2'],
  ] as const) {
    const sim = simWith({ percent: 10 }, { order, mode })
    t.equal(versions(sim), 'v1 v1 v1', 'a first deploy has no canary')
    t.same([versions(sim.deploy('v2').run()), stateOf(sim)], [during, 'waiting'])
    t.same(sharesOf(sim), { v1: 900, v2: 100 })
    t.ok(Math.abs((sharesOf(sim, 'source').v2 ?? 0) - 100) < 40)
    sim.apply(...promotionOps(sim.web))
    t.same([versions(sim.run()), sim.rollout.phase], ['v2 v2 v2', 'completed'])
  }
})

t.test('blue/green sends the new version no traffic, even when old tasks crash or after an abort', async (t) => {
  const sim = simWith({ percent: 0, replicas: 'all' }).deploy('v2').run()
  const updates = sim.running(sim.id).filter(({ specVersion }) => specVersion === 1)
  sim.apply({
    op: 'tasks.observe',
    updates: updates.map(({ handle }) => ({ task: handle, state: 'failed', message: 'killed' })),
  })
  t.same(sharesOf(sim), { nobody: 1_000 })
  t.same([versions(sim.run()), sharesOf(sim)], ['v1 v1 v1 v2 v2 v2', { v1: 1_000 }])
  sim.apply(...resolveServiceOps(sim.tables, [requestedAbort(sim.tables, sim.web)]))
  t.same(sharesOf(sim), { v1: 1_000 })
  t.same([versions(sim.run()), sim.rollout.phase], ['v1 v1 v1', 'rolled-back'])
  t.throws(() => promotionOps(sim.web), /no canary to promote: its update was rolled back \(aborted on request\)/)
})

t.test('an aborted canary gets no requests if further deploys come before its task is gone', async (t) => {
  const aborted = (level = releaseLevel) => {
    const sim = new RolloutSimulation({ replicas: 3, routes, update: { canary: { percent: 10 } } }, { level })
      .deploy('v2')
      .run(20_000)
    sim.apply(...resolveServiceOps(sim.tables, [requestedAbort(sim.tables, sim.web)]))
    return sim
  }
  for (const shape of [{}, { update: {} }]) {
    const sim = aborted()
    for (const version of ['v3', 'v4']) t.same(sharesOf(sim.deploy(version, shape)), { v1: 1_000 }, version)
  }
  t.same(sharesOf(aborted().deploy('v2')), { v1: 900, v2: 100 }, 'the same canary gets its share again')
  const wanted = aborted().deploy('v2', { update: {} })
  t.ok(sharesOf(wanted).v2, 'without a canary, it is an ordinary task')
  t.equal(versions(wanted.run()), 'v2 v2 v2')
  // `formerCanaries` lists the versions of unpromoted canaries that still had tasks.
  t.equal(wanted.deploy('v3').rollout.formerCanaries, undefined)
  t.equal(aborted(7).deploy('v3').rollout.formerCanaries, undefined, 'earlier levels replay as before')
})

t.test('failed requests roll a canary back, with the numbers', async (t) => {
  const sim = planWithTraffic(simWith({ percent: 10 }).deploy('v2').run(20_000), 60, 20).run()
  const failure =
    'the canary failed 20 of 60 requests (33.33%), above maxErrorRate 5%; the old version failed 5 of 500 requests (1%)'
  t.has(sim.rollout, { phase: 'rolled-back', rollback: { failure } })
  t.equal(versions(sim), 'v1 v1 v1')
})

t.test(
  'a timed canary is promoted only on counts fetched after its period, and reports if there were too few requests',
  async (t) => {
    const sim = simWith({ promote: 30_000 }).deploy('v2').run(20_000)
    const earlyMs = sim.nowMs
    t.equal(stateOf(planWithTraffic(sim, 10, 0)), 'watching')
    t.equal(stateOf(planWithTraffic(sim.run(20_000), 10, 0, earlyMs)), 'watching')
    t.equal(stateOf(planWithTraffic(sim, 10, 0)), 'promoted')
    t.match(presentService(sim.run().tables, sim.web).rollout, {
      phase: 'completed',
      reason: /too few requests.* 10 of the 50/,
    })
  },
)

t.test('inconclusive errors delay a promotion until more requests decide it or the deadline passes', async (t) => {
  const inconclusive = () => planWithTraffic(simWith({ promote: 10_000 }).deploy('v2').run(20_000), 2, 2)
  t.match(inconclusive().rollout.reason, 'failed 2 of 2 requests (100%), and needs more requests')
  t.equal(stateOf(planWithTraffic(inconclusive(), 40, 2)), 'promoted')
  const sim = inconclusive()
  sim.nowMs += 60_000
  t.match(planWithTraffic(sim, 2, 2).run().rollout, { phase: 'rolled-back', rollback: { failure: /failed 2 of 2/ } })
})

t.test('a second deploy, a scale and a drain keep the canary to its size', async (t) => {
  for (const [order, old] of [
    ['start-first', 'v1 v1 v1'],
    ['stop-first', 'v1 v1'],
  ] as const) {
    const sim = simWith({ percent: 50 }, { order }).deploy('v2').run().deploy('v3')
    t.same(sharesOf(sim), { v1: 1_000 }, 'the superseded canary leaves the traffic at once')
    t.equal(versions(sim.run()), `${old} v3`)
    t.equal(versions(sim.deploy('v3', { mode: { replicas: 5 } }).run()), `${old} v1 v1 v3`)
    const canary = sim.running(sim.id).find(({ specVersion }) => specVersion > 1)
    sim.drain(sim.tables.node(canary?.node ?? '')?.name ?? '').run()
    t.same([versions(sim), stateOf(sim)], [`${old} v1 v1 v3`, 'waiting'])
    t.same([versions(sim.deploy('v1').run()), sim.rollout.phase], ['v1 v1 v1', 'completed'], 'the good version needs no canary')
  }
})

t.test(
  'a version that crashes or is not ready fails in bounded time, with or without a canary, and the old tasks stay',
  async (t) => {
    for (const canary of [{ canary: { percent: 50 } }, {}])
      for (const [command, reason] of [
        ['crashes', /failed: now failed/],
        ['unready', /web.1 on n. was not ready within 60 s \(update.progressDeadlineMs\): no database/],
        ['wavers', /no progress for 60 s: web.1 on n. is not ready: no database/],
      ] as const) {
        const sim = new RolloutSimulation({ mode: { replicas: 3 }, routes, update: canary })
        const before = sim.running(sim.id).map(taskId)
        if (command !== 'crashes') t.same(sharesOf(sim.deploy(command).run(10_000)), { v1: 1_000 })
        t.match(sim.deploy(command).run(70_000).rollout, { phase: 'rolled-back', rollback: { failure: reason } })
        t.same(sim.running(sim.id).map(taskId), before)
      }
  },
)

t.test("a database's outage replaces no task, and holds up no rollback", async (t) => {
  const sim = new RolloutSimulation({ mode: { replicas: 3 }, routes })
  const tasks = sim.running(sim.id)
  sim.apply({
    op: 'tasks.observe',
    updates: tasks.map(({ handle }) => ({ task: handle, state: 'running', message: 'not ready: no database' })),
  })
  t.same(sharesOf(sim.run()), { nobody: 1_000 })
  t.equal(sim.deploy('unready').run().rollout.phase, 'rolled-back')
  t.same(sim.running(sim.id).map(taskId), tasks.map(taskId))
})

t.test('a canary in a container stays while its peer restarts, and is replaced if the peer stays away', async (t) => {
  const shape = { mode: { replicas: 2 }, routes, task: { image: 'shop', driver: 'docker' }, update: { canary: {} } }
  const sim = new RolloutSimulation(shape, { drivers: ['docker'] }).deploy('v2').run()
  const canaries = () => sim.tasks(sim.id).filter((task) => task.specVersion > 1 && isServing(task))
  const before = canaries()
  sim.apply({ op: 'node.status', id: before[0]?.node ?? '', state: 'down', message: 'stopped; its containers keep running' })
  sim.run(2_000)
  t.same(canaries().map(taskId), before.map(taskId))
  sim.run()
  t.equal(canaries().length, 1)
  t.not(canaries()[0]?.node, before[0]?.node)
})

t.test('a proxy counts by version, and begins again with the next deploy', async (t) => {
  const sim = simWith({}).deploy('v2').run()
  const catalog = catalogOf(sim)
  const counter = new CanaryCounter(catalog, 'one')
  for (const { id } of catalog.ready(sim.id)) for (const status of [200, 404, 504]) counter.countResponse(id, { status })
  counter.refused(catalog.ready(sim.id).find(({ canary }) => canary)?.id ?? '')
  t.has(counter.reports(), [{ canary: { requests: 4, errors: 2 }, old: { requests: 9, errors: 3 } }])
  catalog.apply(catalogOf(sim.deploy('v3')).snapshot())
  t.same(counter.reports(), [])
})

t.test('a request that fails without a 5xx status is an error too', async (t) => {
  const sim = simWith({}).deploy('v2').run()
  const catalog = catalogOf(sim)
  const task = catalog.ready(sim.id).find(({ canary }) => canary)?.id ?? ''
  // Each row has a response and the counts that it leaves. gRPC status 13 is INTERNAL, and 5 is NOT_FOUND. Status 499 means that
  // the client gave up, which counts as an error from 5 s on.
  for (const [outcome, counted] of [
    [
      { status: 200, isBrokenOff: true },
      { requests: 1, errors: 1 },
    ],
    [
      { status: 200, grpcStatus: 13 },
      { requests: 1, errors: 1 },
    ],
    [
      { status: 200, grpcStatus: 5 },
      { requests: 1, errors: 0 },
    ],
    [
      { status: 200, durationMs: 60_000 },
      { requests: 1, errors: 0 },
    ],
    [
      { status: 499, durationMs: 5_000 },
      { requests: 1, errors: 1 },
    ],
    [
      { status: 499, durationMs: 4_999 },
      { requests: 0, errors: 0, unanswered: 1 },
    ],
    [{ status: 499, durationMs: 500 }, undefined],
  ] as const) {
    const counter = new CanaryCounter(catalog, 'one')
    counter.countResponse(task, outcome)
    t.same(counter.reports()[0]?.canary, counted, JSON.stringify(outcome))
  }
})

t.test('a canary or a ready check that cannot work is refused', async (t) => {
  const task = { command: ['x'] }
  for (const [spec, message] of [
    [{ update: { canary: { percent: 10 } } }, /update.canary.percent.*has no route/],
    [{ routes, update: { canary: { percent: 101 } } }, /from 0 to 100/],
    [{ update: { canary: { promote: 'soon' } } }, /"manual" or milliseconds/],
    [{ update: { canary: { replicas: 0 } } }, /update.canary.replicas/],
    [{ rollback: { canary: {} } }, /rollback.canary/],
    [{ routes, update: { order: 'stop-first', canary: { percent: 0 } } }, /no task would serve/],
    [{ task: { ...task, ready: {} } }, /task.ready: expected one of command, http and tcp/],
    [{ task: { ...task, ready: { tcp: {} } } }, /task.ready.tcp.port/],
    [{ task: { ...task, ready: { command: ['x'] } }, mode: { job: {} } }, /task.ready: a job/],
  ] as const)
    t.throws(() => resolveServiceSpec({ name: 'web', task, ...spec }), message)
})

t.test('a stop-first canary with the fix replaces the slot that a broken version holds down', async (t) => {
  const [plain, withCanary] = [{ order: 'stop-first' }, { order: 'stop-first', canary: { promote: 'manual' } }] as const
  for (const broken of ['hangs', 'unready'])
    for (const [replicas, expected] of [
      [1, 'v3'],
      [3, 'v1 v1 v3'],
    ] as const) {
      const sim = new RolloutSimulation({ mode: { replicas }, routes, update: plain })
      sim.deploy(broken).run(5_000).deploy('v3', { update: withCanary }).run()
      t.strictSame([stateOf(sim), versions(sim), sim.leastServing], ['waiting', expected, replicas - 1], `${broken}, ${replicas}`)
    }
  const shape = { mode: { replicas: 1 }, routes, restart: { delayMs: 3_600_000 }, update: { ...withCanary, monitorMs: 1_000 } }
  const sim = new RolloutSimulation(shape, { first: 'crashes' })
  t.equal(versions(sim), '')
  sim.deploy('v2').run()
  t.strictSame([stateOf(sim), versions(sim)], ['waiting', 'v2'], 'a version that was good, and crashes now')
})

t.test('replicas that a broken version holds down return to the good one while its fix is a canary', async (t) => {
  for (const broken of ['hangs', 'unready']) {
    const update = { order: 'stop-first', parallelism: 3 } as const
    const sim = new RolloutSimulation({ mode: { replicas: 4 }, routes, update })
    t.equal(versions(sim.deploy(broken).run(5_000)).replaceAll(broken, '').trim(), 'v1')
    sim.deploy('v3', { update: { ...update, canary: { promote: 'manual' } } }).run()
    t.strictSame([stateOf(sim), versions(sim)], ['waiting', 'v1 v1 v1 v3'], broken)
  }
})

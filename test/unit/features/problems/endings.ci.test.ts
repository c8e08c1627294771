/**
 * Tests how a problem (a built-in alert) ends once it is no longer detected. It is `recovered` if there is evidence that things
 * work, `closed` if it no longer applies, and `unknown` while evidence is lacking. `bad` means that it is still detected. A
 * problem's id is its topic followed by its subject, as in `tasks/SERVICE`.
 *
 * `RolloutSimulation` runs the service `web` on the nodes n1 to n3, and `run(ms)` advances virtual time. The name of the deployed
 * version decides how its tasks behave: `exits` exits with 0, and `missing` is rejected.
 */
import t from 'tap'
import type { LastRequests, ProblemContext } from '../../../../lib/control/manager/problem-context.js'
import { listFor } from '../../../../lib/features/problems/list.js'
import { ListenerWatch } from '../../../../lib/features/problems/listener-watch.js'
import { findUnchecked } from '../../../../lib/features/problems/of-nodes.js'
import { OpenProblems } from '../../../../lib/features/problems/open-problems.js'
import { withTraffic } from '../../../../lib/features/usage/last-requests.js'
import { problemLines } from '../../../../lib/frontends/cli/print/problem-lines.js'
import type { WorkRun } from '../../../../lib/model/apps/lease.js'
import type { Transfer } from '../../../../lib/model/data/transfer.js'
import { noTraffic } from '../../../../lib/model/tasks/usage.js'
import type { ReportedLoad } from '../../../../lib/protocol/contract/nodes.js'
import { TrafficCounter } from '../../../../lib/runtime/discovery/index.js'
import type { BenchCluster } from '../../control/orchestrator/bench-cluster.js'
import { JobCluster } from '../../control/orchestrator/job-cluster.js'
import { RolloutSimulation } from '../../control/orchestrator/rollout/simulation.js'
import { mounting } from '../../scheduler/data-cluster.js'
import { features, findAll, problemContextOf } from './problem-context.js'

const dayMs = 86_400_000
const withRoute = { ports: [{ name: 'http' }], routes: [{ host: 'shop.test' }] }
const web = (first = 'v1', shape = {}) => new RolloutSimulation({ replicas: 1, ...shape }, { first })
/** Overrides the context so that every node reports these measurements. */
const loaded = (more: Partial<ReportedLoad>) => ({ load: () => ({ cpu: 0, memoryFreeBytes: 0, lagMs: 0, ...more }) })

/**
 * Acts as a new leader that inherits this problem as already sent to the webhook. The returned function runs one check, and
 * describes the problem's state.
 */
function trackProblem(cluster: BenchCluster, id: string) {
  const open = new OpenProblems(features.endings)
  const record = { id, kind: 'tasks', severity: 'warning', title: id, sinceMs: cluster.nowMs }
  cluster.tables.write({ kind: 'notice', key: id, record })
  return (more?: Partial<ProblemContext>): string => {
    const context = problemContextOf(cluster, more)
    const [problem, end] = [open.update(context, findAll(context)).find((each) => each.id === id), open.endOf(id)]
    if (problem !== undefined) return problem.unknown === undefined ? 'bad' : `unknown: ${problem.unknown}`
    return end?.is === 'closed' ? `closed: ${end.reason}` : `${end?.is}`
  }
}

/**
 * The list of problems after 10 s of checks, so that their grace periods have passed. Without `seesCluster`, it is a tenant's
 * view.
 */
function lastingList(sim: RolloutSimulation, more?: Partial<ProblemContext>, seesCluster = true) {
  const open = new OpenProblems(features.endings)
  const check = (context: ProblemContext) => listFor(open.update(context, findAll(context)), { seesCluster })
  for (let step = 0; step < 40; step++) check(problemContextOf(sim.run(250), more))
  return check(problemContextOf(sim, more))
}

t.test('a problem whose subject was removed is closed, not recovered', async (t) => {
  const topics = 'node tasks reach listener route rollout autoscale job copies volumeBytes of-a-later-release'
  const others =
    'host/x/disks ports/x/http duty/a/x queue/dead/a/x certificate/acme/x volume/x/move blobs/a/lost disk/x/y namespace/a/x'
  const sim = web()
  for (const id of [...topics.split(' ').map((topic) => `${topic}/x`), ...others.split(' '), 'volume/x/unmeasured'])
    t.match(trackProblem(sim, id)(), /^closed: /, id)
  sim.deploy('v1', { replicas: 0 }).run(5_000)
  for (const topic of ['tasks', 'reach', 'route', 'rollout'])
    t.equal(trackProblem(sim, `${topic}/${sim.id}`)(), 'closed: the service was scaled to 0')
})

t.test('a full disk is unknown while its node is down, and a drain closes both', async (t) => {
  const sim = web()
  const { id } = sim.named('n2')
  const [disk, node] = [trackProblem(sim, `host/${id}/disks`), trackProblem(sim, `node/${id}`)]
  t.equal(disk(loaded({ diskFreeBytes: 1 })), 'bad')
  t.match(disk(), /^unknown: n2 has not reported/)
  t.equal(disk(loaded({ diskFreeBytes: 2 ** 40 })), 'recovered')
  disk(loaded({ diskFreeBytes: 1 }))
  sim.nodeState(id, 'down')
  t.same([disk(), node()], ['unknown: n2 does not respond', 'bad'])
  t.match(lastingList(sim), { length: 1, 0: { kind: 'node', detail: /last known: host/ } })
  t.match(disk({ nowMs: sim.nowMs + dayMs }), /^closed: nothing has been known for a day/)
  sim.drain('n2').run(10_000)
  t.same([trackProblem(sim, `host/${id}/disks`)(), node()], Array(2).fill('closed: n2 is down, and drained'))
})

t.test('a route with little traffic is judged by its most recent requests', async (t) => {
  const sim = web('v1', withRoute)
  // Each row has the requests, how long ago they came, and the expected state. Each word lists the requests of one second: x
  // fails, o succeeds, h arrives and hangs, a is abandoned, and w opens a WebSocket. Three failures raise the problem, and three
  // later successes end it. A minute without requests makes it unknown, or closes it if some request has succeeded since.
  for (const [text, agoMs, outcome] of [
    ['', 0, /^unknown: this manager has seen too few/],
    ['x x x', 30_000, /^bad/],
    ['ooooooooooooooo x x x', 30_000, /^bad/],
    ['x o x o x', 30_000, /^bad/],
    ['x x x h h h', 30_000, /^bad/],
    ['x x x a a a', 30_000, /^bad/],
    ['o a a a a a a', 30_000, /^bad/],
    ['aaa o aaa o aaa o', 30_000, /^recovered/],
    ['x x x w w w', 30_000, /^recovered/],
    ['x x x', 3_600_000, /^unknown: no request has come for 60 min/],
    ['x x x', dayMs, /^closed: too few requests/],
    ['x x x o', 30_000, /^unknown: too few/],
    ['x x x o', 60_000, /^closed: too few requests/],
    ['xxxxo', 60_000, /^closed: too few requests/],
    ['x x x o o o', 30_000, /^recovered/],
    ['o o o', 0, /^recovered/],
  ] as const) {
    const counter = new TrafficCounter(0)
    let [last, seconds] = [undefined as LastRequests | undefined, 0]
    for (const word of text.split(' ')) {
      counter.report(++seconds * 1_000, [])
      if (word !== '') counter.arrived('s', word.length)
      for (const letter of word.replace(/[hw]/, ''))
        counter.ended('s', { status: { x: 500, a: 499 }[letter] ?? 200, durationMs: 1_000 })
      if (word === 'w') counter.served('s')
      for (let tick = 0; tick < 2; tick++) {
        const traffic = counter.report(++seconds * 1_000, /[hw]/.test(word) ? [{ service: 's', kind: 'inFlight' }] : []).get('s')
        if (traffic) last = withTraffic(last, traffic, 1, sim.nowMs - agoMs)
      }
    }
    t.match(trackProblem(sim, `route/${sim.id}`)({ lastRequestsOf: () => last }), outcome, `${text}, ${agoMs} ms ago`)
  }
})

t.test('after a night without requests, the problem stays unknown until enough requests have succeeded', async (t) => {
  const sim = web('v1', withRoute)
  const check = trackProblem(sim, `route/${sim.id}`)
  const served = { ...noTraffic, requestsPerSecond: 1, servedPerSecond: 1 }
  let last = withTraffic(undefined, { ...served, servedPerSecond: 0, errorsPerSecond: 1 }, 5, sim.nowMs - dayMs / 2)
  for (const outcome of [/^unknown/, /^unknown/, /^recovered/]) {
    last = withTraffic(last, served, 1, sim.nowMs)
    t.match(check({ lastRequestsOf: () => last }), outcome)
  }
})

/**
 * Simulates the leader's probes of the port of `web`. `after` runs them for some seconds, with every node giving `response`, and
 * returns the problem's state. An empty response means that the port accepts connections.
 */
function probed(shape: object) {
  const sim = web('v1', shape).run(10_000)
  const state = { response: {}, probes: 0, last: undefined as LastRequests | undefined }
  const watch = new ListenerWatch({
    clock: { wallMs: () => sim.nowMs },
    store: { view: () => sim.tables },
    usage: { lastRequests: () => state.last },
    proxies: {
      async call(node) {
        state.probes++
        return { node, ...state.response }
      },
    },
  })
  const check = trackProblem(sim, `listener/${sim.id}`)
  async function after(seconds: number, response: object): Promise<string> {
    state.response = response
    for (let second = 0; second < seconds; second++) {
      sim.run(1_000)
      await watch.step(new Set())
    }
    return check({ listeningOf: (id) => watch.of(id) })
  }
  return { sim, state, after }
}
const rejection = { problem: 'nobody listens' }

t.test('a service that stops listening is listed even without traffic, until a task accepts connections', async (t) => {
  const { after, state } = probed(withRoute)
  t.equal(await after(30, {}), 'recovered')
  t.equal(state.probes, 2)
  t.equal(await after(3, rejection), 'recovered', 'a short gap is no problem')
  t.equal(await after(5, rejection), 'bad')
  t.match(await after(5, { ...rejection, isUnknown: true }), /^unknown/)
  t.equal(await after(5, {}), 'recovered')
  t.match(await probed({ ...withRoute, autoscale: { min: 0, max: 1, requestsPerSecond: 1 } }).after(10, rejection), /^closed/)
})

t.test('a port without a route is probed only from a failed connection until the first success', async (t) => {
  const { after, state, sim } = probed({ ports: [{ published: 3306 }] })
  await after(30, {})
  t.equal(state.probes, 0)
  state.last = withTraffic(undefined, { ...noTraffic, errorsPerSecond: 1 }, 1, sim.nowMs)
  t.equal(await after(10, rejection), 'bad')
  state.probes = 0
  t.same([await after(60, {}), state.probes], ['recovered', 1])
})

t.test('datagrams that briefly get through NAT do not end the problem', async (t) => {
  const sim = web()
  const { id: to, address } = sim.named('n2')
  const [check, passing] = [trackProblem(sim, `host/${to}/datagrams`), loaded({ datagrams: true })]
  t.match(check({ ...passing, dialOf: () => ({ from: '', to, address, fault: 'no answer' }) }), /^unknown/)
  t.equal(check({ ...passing, dialOf: () => ({ from: '', to, address }) }), 'recovered')
})

t.test('a task that has crashed repeatedly must run for a minute to count as recovered', async (t) => {
  const sim = web()
  const check = trackProblem(sim, `tasks/${sim.id}`)
  for (let crashes = 0; crashes < 3; crashes++) {
    for (const task of sim.running(sim.id)) sim.observe(task, 'failed')
    while (sim.running(sim.id).length === 0) sim.run(250)
  }
  t.equal(check(), 'bad')
  t.match(lastingList(sim), [{ crash: { service: sim.id, task: `${sim.id}.1.3`, at: Date } }])
  sim.run(25_000)
  t.match([check(), trackProblem(sim, `tasks/${sim.id}`)()], [/^unknown/, /^unknown/])
  sim.run(35_000)
  t.equal(check(), 'recovered')
})

t.test('a service without ports that exits with 0 at every start never counts as recovered', async (t) => {
  const sim = web('exits').run(20_000)
  while (sim.running(sim.id).length > 0) sim.run(100)
  const check = trackProblem(sim, `tasks/${sim.id}`)
  const results = new Set(Array.from({ length: 200 }, () => sim.run(100) && check().split(':')[0]))
  t.same([...results].sort(), ['bad'])
})

t.test('a site is listed when no task serves, or no node listens', async (t) => {
  const titles = (...args: Parameters<typeof lastingList>) =>
    lastingList(...args).map((each) => `${each.severity}: ${each.title}`)
  t.same(titles(web('exits', { ...withRoute, restart: { when: 'on-failure' } })), ['critical: web has no task serving traffic'])
  const sim = web('v1', withRoute)
  const { id } = sim.named('n1')
  // A node reports its HTTP port as closed, either through an error (`taken`) or on purpose (`off`).
  const [taken, off] = [false, true].map((isIntended) => [{ name: 'http', why: 'why', isIntended }])
  // Takes the closed ports of n1, and those of the other nodes. Undefined means that they have not reported.
  const nodes = (first = taken, others: typeof taken = undefined) => ({
    load: (node: string) => {
      const closedPorts = node === id ? first : others
      return closedPorts && loaded({ closedPorts }).load()
    },
  })
  t.same(titles(sim, nodes(taken, [])), ['warning: Node n1 cannot open its http port'])
  t.same(titles(sim, nodes(taken, off)), ['critical: Node n1 cannot open its http port'])
  t.same(titles(sim, nodes(taken, off), false), ['critical: No node accepts traffic for web'])
  t.same(titles(sim, nodes(off, off)), ['critical: No node accepts traffic for web'])
  t.same(titles(sim, nodes([], off)), [])
  const results = (problem: string) =>
    [{}, nodes(off), nodes([])].map((context) => trackProblem(sim, problem)(context).split(':')[0])
  t.same(results(`ports/${id}/http`), ['unknown', 'closed', 'recovered'])
  t.same(results(`reach/${sim.id}`), ['unknown', 'unknown', 'recovered'])
})

t.test('a failed update has recovered only when a later one is complete', async (t) => {
  const sim = web()
    .deploy('missing', { update: { onFailure: 'rollback' } })
    .run(60_000)
  const check = trackProblem(sim, `rollout/${sim.id}`)
  t.same(
    [check(), sim.deploy('v2').run(100) && check(), sim.run(60_000) && check()],
    ['bad', 'unknown: a rollout is in progress', 'recovered'],
  )
})

t.test('a duty or a job has recovered only when a run succeeds', async (t) => {
  const cluster = new JobCluster(1)
  // A duty is an app's cron job or singleton. Each row has its runs' outcomes, newest first, and the expected state.
  for (const [outcomes, response] of [
    [['failed'], 'closed: no process offers it any more'],
    [['lost', 'failed', 'ok'], 'closed: no process offers it any more'],
    [['ok', 'failed'], 'recovered'],
  ] as const) {
    const runs = outcomes.map((outcome): WorkRun => ({ ticket: 't', node: 'c', fence: 1, startedMs: 0, outcome }))
    cluster.tables.write({ kind: 'duty', key: 'a/b', record: { name: 'a/b', kind: 'schedule', sinceMs: 0, runs, started: [] } })
    t.equal(trackProblem(cluster, 'duty/default/a/b')(), response)
  }
  const id = cluster.service('report', { mode: { job: {} } })
  cluster.after(1_000)
  const check = trackProblem(cluster, `job/${id}`)
  t.match(check(), /^unknown/)
  cluster.end(id, 'complete')
  t.equal(check(), 'recovered')
})

t.test('a new leader does not mistake a pending order, or a certificate that is due, for a completed renewal', async (t) => {
  const sim = web()
  for (const [source, state, response] of [
    ['acme', 'ordered', /^unknown/],
    ['acme', 'valid', /^unknown/],
    ['secret', 'valid', /^recovered/],
  ] as const)
    t.match(
      trackProblem(sim, 'certificate/acme/a.test')({ certificates: [{ host: 'a.test', service: 'web', source, state }] }),
      response,
    )
})

t.test('a failed move or snapshot has recovered only when another one completes', async (t) => {
  const sim = web()
  const at = { node: sim.named('n1').id, nodeName: 'n1' }
  const spec = { name: 'db', mode: { replicas: 0 }, task: mounting(0, ['data']).task, backup: { cron: '0 0 1 1 *' } }
  sim.apply({ op: 'service.create', id: 'db0000000000', spec }, { op: 'volume.bind', name: 'data', node: at.node, hasData: true })
  const counts = { pass: 0, interruptions: 0, copiedBytes: 0, totalBytes: 0, startedAtMs: 1, phaseAtMs: sim.nowMs }
  for (const [id, kind, phase, response] of [
    ['volume/data/move', 'move', 'failed', 'closed: the move was not repeated'],
    ['volume/data/move', 'move', 'cancelled', 'closed: the move was cancelled'],
    ['volume/data/move', 'move', 'copying', 'unknown: a move is under way'],
    ['volume/data/move', 'move', 'done', 'recovered'],
    ['copies/data/overdue', 'copy', 'failed', 'unknown: no snapshot has succeeded since'],
    ['copies/data', 'copy', 'copying', 'unknown: no snapshot has succeeded since'],
    ['copies/data', 'copy', 'done', 'recovered'],
    ['copies/data/away', 'copy', 'done', 'closed: its snapshots were removed'],
  ] as const) {
    const record: Transfer = {
      id: 'c',
      kind,
      phase,
      names: ['data'],
      parts: [],
      isCaughtUp: false,
      reason: '',
      from: at,
      to: at,
      ...counts,
    }
    sim.tables.write({ kind: 'transfer', key: 'c', record })
    t.equal(trackProblem(sim, id)({ nowMs: sim.nowMs + 600_000 }), response, `${id} ${phase}`)
  }
})

t.test('the status shows no check mark while node reports are missing', async (t) => {
  const sim = web().run(10_000)
  const lines = (more: Partial<ProblemContext>) =>
    problemLines({ items: [], omitted: 0, stale: false, unchecked: findUnchecked(problemContextOf(sim, more), []) }, 0)
  t.same(lines(loaded({ closedPorts: [] })), ['problems ✔ none'])
  t.same(lines(loaded({})), ['problems none found', '? not checked because reports are missing: the ports of n1, n2, n3'])
})

t.test("a controller's problem ends only when a leader's controller has succeeded", async (t) => {
  // A controller is a background loop on the leader, and `keeper` is the topic of its errors. This returns the state of the
  // problem of the controller `level`, given the health of the controllers that run.
  const endWith = (controllers: ProblemContext['controllers']) =>
    features.endings.keeper({ controllers } as ProblemContext, 'level').is
  const only = (name: string, isWell: boolean) => [{ name, isWell, lastingError: undefined }]
  t.equal(endWith(undefined), 'unknown', 'a follower')
  t.equal(endWith(only('level', false)), 'unknown', 'a new leader')
  t.equal(endWith(only('startup', false)), 'unknown', 'a leader that could not create the controller')
  t.equal(endWith(only('startup', true)), 'closed', 'a release without this controller')
  t.equal(endWith(only('level', true)), 'recovered')
})

t.test('an overloaded node is listed instead of its disk and its firewall', async (t) => {
  const sim = web()
  const id = sim.node('m2', { role: 'manager' })
  // The node m2 cannot be reached, and reports this event loop lag and this disk sync time.
  const symptoms = (sustainedLagMs: number, syncMs = 600): Partial<ProblemContext> => ({
    load: (node) => (node === id ? loaded({ sustainedLagMs, syncMs, datagrams: false }).load() : undefined),
    dialOf: (to) => (to === id ? { from: sim.named('n1').id, to, address: '', fault: 'no answer' } : undefined),
  })
  const listAfter = (ms: number, more: Partial<ProblemContext>) => {
    const open = new OpenProblems(features.endings)
    const check = (context: ProblemContext) => listFor(open.update(context, findAll(context)), { seesCluster: true })
    check(problemContextOf(sim, more))
    return check(problemContextOf(sim.run(ms), more)).filter(({ kind }) => kind === 'host')
  }
  t.match(listAfter(30_000, symptoms(200)), { length: 1, 0: { id: `lag/${id}`, severity: 'critical', detail: /lags by 200 ms/ } })
  t.match(listAfter(120_000, symptoms(40, 120)), { length: 1, 0: { id: `lag/${id}`, severity: 'warning' } })
  t.match(listAfter(60_000, symptoms(200, 5)), { length: 1, 0: { id: `dial/${id}`, remedy: /^event loop lag/ } })
  t.match(listAfter(30_000, symptoms(10)), [{ remedy: /faster disk/ }, { remedy: /^open port/ }])
  const lag = trackProblem(sim, `lag/${id}`)
  t.match(
    [200, 70, 10].map((ms) => lag(symptoms(ms, 5))),
    ['bad', /^unknown/, 'recovered'],
  )
})

/** Ends the running tasks of `web` in this state, `times` times at intervals of `everyMs`, and then runs for five minutes. */
function crashing(
  times: number,
  everyMs: number,
  state: 'failed' | 'complete' = 'failed',
  shape = {},
  message?: string,
): RolloutSimulation {
  const sim = web('v1', shape)
  for (let count = 0; count < times; count++)
    for (const task of sim.run(everyMs).running(sim.id)) sim.observe(task, state, message)
  return sim.run(300_000)
}

t.test('three crashes within a day are listed until they age out or the service is updated', async (t) => {
  const quarterMs = 900_000
  for (const [what, sim, count] of [
    ['a leak', crashing(3, quarterMs), 1],
    ['a server that exits with 0', crashing(3, quarterMs, 'complete', withRoute), 1],
    ['work that repeats on purpose', crashing(3, quarterMs, 'complete'), 0],
    ['two crashes of many replicas', crashing(2, quarterMs, 'failed', { replicas: 5 }), 0],
    ['failed starts', crashing(3, 25_000), 0],
    ['daily crashes', crashing(5, dayMs), 0],
    ['restarts of the peer', crashing(3, quarterMs, 'failed', {}, 'the peer restarted'), 0],
  ] as const)
    t.same(
      lastingList(sim).map(({ title }) => title),
      Array(count).fill('web crashes repeatedly'),
      what,
    )
  const sim = crashing(5, quarterMs)
  t.match(lastingList(sim), [{ severity: 'warning', detail: /^web.1 crashed 5 times in 65 min/, crash: { service: sim.id } }])
  const check = trackProblem(sim, `crashes/${sim.id}`)
  t.same([check(), check({ nowMs: sim.nowMs + dayMs }), check()], ['bad', 'recovered', 'bad'])
  sim.deploy('v2').run(60_000)
  t.equal(check(), 'closed: the service was updated or restarted')
})

t.test("the errors that a node's problem has caused are not listed by themselves after its repair", async (t) => {
  const last = { failed: 50, served: 0, isMixed: false, atMs: 0 }
  for (const [servedSince, listedAfterSeconds] of [
    [20, 45],
    [0, 5],
  ] as const) {
    const [sim, open] = [web('v1', withRoute).run(10_000), new OpenProblems(features.endings)]
    const idsWith = (writeAgeMs: number) => {
      const traffic = { requestsOf: () => ({ requests: 100, errors: 50 }), lastRequestsOf: () => ({ ...last, servedSince }) }
      const context = problemContextOf(sim.run(5_000), { ...loaded({ writeAgeMs }), ...traffic })
      return listFor(open.update(context, findAll(context)), { seesCluster: true }).map(({ kind }) => kind)
    }
    t.same(idsWith(20_000), ['node', 'node', 'node'], 'the stalled disks explain the errors')
    for (let seconds = 5; seconds < listedAfterSeconds; seconds += 5) t.same(idsWith(0), [], `${seconds} s after the repair`)
    t.same(idsWith(0), ['route'], 'errors that go on are listed, and at once if no request succeeds')
  }
})

/**
 * Tests usage metrics on a manual clock. Each node gossips its CPU, memory and request figures. Each manager sums them, and keeps
 * an hour of history.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { read } from '../../../../lib/base/wire/decode.js'
import { usageHandlers } from '../../../../lib/features/usage/handlers.js'
import { SeriesTable } from '../../../../lib/features/usage/hour.js'
import { UsageWatch } from '../../../../lib/features/usage/usage-watch.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { failedRuns } from '../../../../lib/model/apps/failed-runs.js'
import { noTraffic, p95Of, type UsageRow } from '../../../../lib/model/tasks/usage.js'
import { type MeterRow, readUsageRow } from '../../../../lib/protocol/contract/peers/usage-rows.js'
import { UsageWriter } from '../../../../lib/runtime/agent/usage/usage-writer.js'
import { TrafficCounter } from '../../../../lib/runtime/discovery/index.js'
import { ProxyTraffic } from '../../../../lib/runtime/ingress/peer/proxy-traffic.js'

type Changed = { readonly owner: string; readonly key: string }

/** A fake gossip table, whose changes reach all observers at once. */
function gossipTable<T>() {
  const [rows, observers] = [new Map<string, Changed & { value: T | undefined }>(), new Set<(row: Changed) => void>()]
  const put = (owner: string, key: string, value: T | undefined): void => {
    rows.set(`${owner} ${key}`, { owner, key, value })
    for (const observer of observers) observer({ owner, key })
  }
  return {
    get: (owner: string, key: string) => rows.get(`${owner} ${key}`)?.value,
    rows: () => rows.values(),
    observe(observer: (row: Changed) => void) {
      observers.add(observer)
      return () => void observers.delete(observer)
    },
    of: (owner: string) => ({
      set: (key: string, value: T) => put(owner, key, value),
      delete: (key: string) => put(owner, key, undefined),
    }),
  }
}

/**
 * Two nodes that report every second. Set `a.web` or `a.api` to the requests per second on node `a`, and `a.isSilent` to stop its
 * reports.
 */
function simulateCluster() {
  const clock = new ManualClock({ wallStartMs: 1_800_000_000_000 })
  const [rows, meters] = [gossipTable<UsageRow>(), gossipTable<MeterRow>()]
  const nodes = ['a', 'b'].map((id) => ({ id, name: id, role: 'manager', state: 'ready' }))
  const services = ['web', 'api'].map((id) => ({ id, createdAtMs: 0, spec: { name: id } }))
  const view = () =>
    ({
      nodes: () => nodes,
      node: (id: string) => nodes.find((each) => each.id === id),
      service: (id: string) => services.find((each) => each.id === id),
      servicesIn: () => services,
      spec: () => ({ ports: [{ mode: 'ingress' }] }),
    }) as never
  const watches = new Map<string, UsageWatch>()
  const startManager = (node: string) => {
    const call = async (to: string, request: never) => watches.get(to)?.hour(request)
    const usage = new UsageWatch({
      clock,
      view,
      load: () => undefined,
      usage: { rows, meters, chores: clock, call: call as never },
    })
    watches.get(node)?.stop()
    watches.set(node, usage)
    usage.start()
    const handlers = usageHandlers({ store: { view }, usage, node, clock } as never)
    const history = async (of: object) =>
      (await handlers['usage.history'](of, { namespace: 'default', principal: { role: 'manager' } } as never)).points
    return { usage, history }
  }
  const startNode = (node: string) => {
    const [counter, writer] = [new TrafficCounter(0), new UsageWriter({ rows: rows.of(node), meters: meters.of(node) })]
    const load = { web: 0, api: 0, isSilent: false }
    clock.every(1_000, () => {
      for (const [service, durationMs] of [['web', 10] as const, ['api', 100] as const])
        for (let count = 0; count < load[service]; count++) {
          counter.arrived(service)
          counter.ended(service, { status: service === 'api' ? 500 : 200, durationMs })
        }
      const own = new Map<string, UsageRow>([...counter.report(clock.now(), [])].map(([id, traffic]) => [id, { traffic }]))
      own.set('web', { ...own.get('web'), cpus: { total: 0.25, tasks: 1 }, memoryBytes: { total: 1_000, tasks: 1 } })
      if (!load.isSilent) writer.write(own, false, clock.now())
    })
    return load
  }
  return { clock, nodes, services, startManager, a: startNode('a'), b: startNode('b') }
}

t.test('a tripled load shows fully in the sums after two reports', async (t) => {
  const { clock, startManager, a, b } = simulateCluster()
  const { usage } = startManager('a')
  t.equal(usage.of('web').unreportedNodes, 2)
  a.web = b.web = 10
  clock.advance(5_000)
  t.has(usage.of('web'), { cpus: { total: 0.5, tasks: 2 }, traffic: { requestsPerSecond: 20 }, unreportedNodes: 0 })
  a.web = b.web = 30
  clock.advance(2_000)
  t.equal(usage.of('web').traffic.requestsPerSecond, 60)
})

t.test('the figures of an unresponsive node are dropped, and it counts as unreported until it is down', async (t) => {
  const { clock, nodes, startManager, a, b } = simulateCluster()
  const { usage } = startManager('a')
  a.web = b.web = 10
  clock.advance(5_000)
  b.isSilent = true
  clock.advance(7_000)
  t.has(usage.of('web'), { cpus: { tasks: 1 }, traffic: { requestsPerSecond: 10 }, unreportedNodes: 1 })
  Object.assign(nodes[1] as object, { state: 'down' })
  clock.advance(1_000)
  t.equal(usage.of('web').unreportedNodes, 0)
})

t.test('the history counts every request, sums services, keeps gaps, and drops points older than an hour', async (t) => {
  const { clock, startManager, a, b } = simulateCluster()
  const { usage, history } = startManager('a')
  clock.advance(13_000)
  a.api = 7
  clock.advance(1_000)
  a.api = 0
  // The history has one point for each step of 10 s. `lately` gives the recent numbers of requests and errors.
  for (const step of ['the open step', 'the complete step']) {
    clock.advance(4_500)
    t.strictSame(Object.values(usage.lately('api')).map(Math.round), [7, 7], `a burst between two looks, in ${step}`)
  }
  clock.advance(7_000)
  t.has(
    (await history({ service: 'api' })).at(-1),
    { requestsPerSecond: 0, cpus: undefined },
    'an idle service has a rate of 0, not a gap',
  )
  Object.assign(a, { web: 30, api: 10 })
  clock.advance(30_000)
  t.has((await history({})).at(-1), {
    cpus: 0.5,
    memoryBytes: 2_000,
    requestsPerSecond: 40,
    errorsPerSecond: 10,
    latencyMs: 32.5,
  })
  t.has((await history({ node: 'b' })).at(-1), { cpus: 0.25, requestsPerSecond: 0, latencyMs: undefined })
  a.isSilent = b.isSilent = true
  clock.advance(120_000)
  a.isSilent = b.isSilent = false
  clock.advance(30_000)
  // One character for each point of the history: x has data, and _ is a gap.
  const shape = async () => (await history({ service: 'web' })).map(({ cpus }) => (cpus === undefined ? '_' : 'x')).join('')
  t.match(await shape(), /^_+x+_{5,}xxx$/)
  t.ok(
    (await history({ service: 'web' })).every(({ cpus = 0 }) => cpus <= 0.5),
    'the silence is not added to a later step',
  )
  clock.stall(3_500_000)
  clock.advance(30_000)
  t.match(await shape(), /^_*x{3,5}_{349,}x{2,3}$/)
})

t.test('a restarted manager returns the history of another manager', async (t) => {
  const { clock, startManager, a } = simulateCluster()
  const other = startManager('b')
  a.web = 5
  clock.advance(60_000)
  const { history } = startManager('a')
  clock.advance(20_000)
  t.strictSame(await history({ service: 'web' }), await other.history({ service: 'web' }))
  t.equal((await history({ service: 'web' })).filter(({ requestsPerSecond }) => requestsPerSecond).length, 8)
})

t.test('the number of series is bounded, and removing one frees its place', async (t) => {
  // A table with space for one series. Its points are addressed by step, and an hour has 360 steps.
  const series = new SeriesTable(1)
  for (const id of ['a', 'b']) series.set(id, 1, { cpus: 1 })
  t.strictSame([series.get('a')?.get(1), series.get('a')?.get(361), series.get('b')], [{ cpus: 1 }, undefined, undefined])
  series.keepOnly(() => false)
  t.ok(series.takes('b'))
})

t.test('the 95th percentile is right to within a fifth, and every report can be read', async (t) => {
  const durations = fc.array(fc.double({ min: 0.1, max: 600_000, noNaN: true }), { minLength: 1, maxLength: 80 })
  const isClose = fc.property(durations, (all) => {
    const counter = new TrafficCounter(0)
    for (const durationMs of all) counter.ended('web', { status: 200, durationMs })
    const { traffic = noTraffic } = read(readUsageRow, { traffic: counter.report(1_000, []).get('web') })
    const exact = all.toSorted((x, y) => x - y)[Math.ceil(0.95 * all.length) - 1] as number
    return Math.abs(Number(p95Of(traffic)) / exact - 1) < 0.2
  })
  await t.resolves(fc.assert(isClose, { seed: 42, numRuns: Number(process.env.SKEIN_RUNS ?? 100) }))
  for (const row of [{ traffic: { ...noTraffic, latencies: [1e9, 1] } }, { cpus: { total: 1e300, tasks: 1 } }])
    t.throws(() => read(readUsageRow, row), { code: 'ERR_SKEIN_BAD_MESSAGE' })
})

t.test('a replaced proxy counts until it exits, and a frozen proxy makes the traffic of its node unknown', async (t) => {
  const running = new Set([1, 2])
  const proxies = new ProxyTraffic((pid) => running.has(pid))
  for (const pid of running) proxies.take(pid, new Map([['web', { ...noTraffic, connections: pid }]]), 0)
  t.equal(proxies.read(0).byId.get('web')?.connections, 3)
  running.delete(1)
  t.equal(proxies.read(0).byId.get('web')?.connections, 2)
  t.strictSame(proxies.read(10_000), { byId: new Map(), isBlind: true })
})

t.test('the failures of a cron job or singleton count until it runs successfully', async (t) => {
  const runsOf = (message: string) => message.split(' ').map((outcome) => ({ outcome, startedMs: 0 })) as never
  // Each row has the kind, the runs' outcomes (newest first), the time since they started, and the expected count.
  for (const [kind, message, wallMs, expected] of [
    ['schedule', 'failed failed ok failed', 0, 2],
    ['schedule', 'running failed', 3_600_000, 1],
    ['singleton', 'running failed lost failed', 1_000, 2],
    ['singleton', 'running failed failed', 60_000, 0],
  ] as const)
    t.equal(failedRuns({ kind, runs: runsOf(message) }, wallMs), expected, `${kind}: ${message}`)
})

t.test('a removed service stays in the history of its own namespace, also on a manager that starts later', async (t) => {
  const { clock, services, startManager, a } = simulateCluster()
  const first = startManager('a')
  a.web = 10
  clock.advance(40_000)
  const used = async ({ history }: typeof first) => (await history({})).filter(({ memoryBytes }) => memoryBytes).slice(0, 3)
  const before = await used(first)
  t.equal(before.length, 3)
  services.shift()
  const second = startManager('b')
  clock.advance(20_000)
  t.strictSame([await used(first), await used(second)], [before, before])
  t.notOk(
    first.usage.hour({ type: 'hour', services: [], removed: { owner: 'other' } }).some(([, { memoryBytes }]) => memoryBytes),
  )
})

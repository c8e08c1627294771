/**
 * Tests usage metrics (CPU, memory and requests) of real processes behind the proxies of three managers: live values,
 * `skein top`, and the history after a leader change.
 */
import { once } from 'node:events'
import { get as getWith } from 'node:http'
import { connect as dial } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { silentLogger } from '../../../lib/base/logger.js'
import { systemClock, systemRandom } from '../../../lib/base/system.js'
import { connect, createPeer, inlineDriver, type Peer, processDriver } from '../../../lib/index.js'
import { fakeDeps, run } from '../../support/cli/fake-deps.js'
import { eventually } from '../../support/engine.js'
import { freePort } from '../../support/ports.js'
import { deploy } from '../../support/reach.js'
import { begin, get } from '../../support/web.js'

if (process.platform !== 'linux') {
  t.plan(0, 'needs /proc, and loopback addresses other than 127.0.0.1')
  process.exit()
}
t.setTimeout(600_000)
const slow = { timeout: 200_000 }
const nodeAddresses = ['127.0.42.1', '127.0.42.2', '127.0.42.3'] as const
const [httpPort, published] = [await freePort(), await freePort()]
const idle = async ({ signal }: { readonly signal: AbortSignal }) => void (await once(signal, 'abort'))
const peers: Peer[] = []
for (const [index, address] of nodeAddresses.entries())
  peers.push(
    await createPeer({
      name: 'abc'.charAt(index),
      listen: `${address}:0`,
      join: await peers[0]?.invite('manager'),
      httpPort,
      httpsPort: 0,
      drivers: [processDriver(), inlineDriver({ functions: { idle } })],
      logger: silentLogger,
    }),
  )
const [a, b, c] = peers as [Peer, Peer, Peer]
t.teardown(() => Promise.all(peers.map((peer) => peer.stop({ timeoutMs: 0 }))))

const server = `require('http').createServer(({ url }, response) => {
  if (url === '/hang') return
  if (url === '/fail') response.statusCode = 500
  response.end(url === '/metrics' ? 'jobs{queue="a"} 3\\njobs{queue="b"} 4\\nbroken NaN\\n' : '')
}).listen(process.env.PORT)`
/** The first process only waits. Its child holds 32 MiB, and that child's short-lived children do the work. */
const processTreeCommand = [
  'sh',
  '-c',
  `(x=$(head -c 33554432 /dev/zero | tr '\\0' x); while :; do head -c 5000000 /dev/zero | cksum; sleep 0.2; done) >/dev/null & wait`,
]
const onC = { constraints: [`node.id == ${c.id}`] }
/** Autoscaling makes skein scrape the `jobs` gauge from the task's /metrics. Its two series add up to 7. */
const autoscale = { min: 1, max: 1, metric: { name: 'jobs', target: 10 } }
await a.namespaces.create({ name: 'shop', allow: ['all'] })
await Promise.all([
  deploy(a, {
    name: 'site_web',
    labels: { 'com.docker.stack.namespace': 'site' },
    task: { command: [process.execPath, '-e', server] },
    ports: [{ published }],
    routes: [{ host: 'web.test' }],
    placement: onC,
    autoscale,
  }),
  deploy(a, { name: 'quiet', task: { driver: 'inline', command: ['idle'] } }),
  a.namespace('shop').services.create({ name: 'family', task: { command: processTreeCommand, stopGraceMs: 0 }, placement: onC }),
])
const url = `http://web.test:${httpPort}`
const usageOf = async (name: string) => (await b.namespace('*').usage.get()).services.find((each) => each.name === name)

/** Keeps requests flowing until `probe` returns something. */
async function eventuallyUnderLoad<T>(request: () => Promise<unknown>, what: string, probe: () => Promise<T>) {
  const done = new AbortController()
  const flow = (async () => {
    while (!done.signal.aborted) await Promise.all([request(), sleep(50)])
  })()
  try {
    return await eventually(what, probe)
  } finally {
    done.abort()
    await flow
  }
}

async function skein(key: string, commandLine: string): Promise<string> {
  const deps = fakeDeps({ env: { SKEIN_CONNECT: key }, clock: systemClock, random: systemRandom, connect })
  if ((await run(deps, commandLine)) !== 0) throw new Error(`${commandLine}: ${deps.err()}`)
  return deps.out()
}

await t.test('a process is measured with its children, and what cannot be measured is absent', slow, async (t) => {
  await eventually('the children count', async () => {
    const { cpus = 0, memoryBytes = 0 } = (await usageOf('family')) ?? {}
    return cpus > 0 && memoryBytes > 32 * 2 ** 20
  })
  t.strictSame(Object.keys((await usageOf('quiet')) ?? {}), ['id', 'name', 'tasks'])
  const stats = await a.namespace('shop').tasks.stats('family')
  t.ok(stats.pids >= 2 && stats.memoryBytes > 32 * 2 ** 20, JSON.stringify(stats))
  t.notOk('receivedBytes' in stats)
})

await t.test(
  'requests through other nodes are counted once, with their errors, for the service and the task',
  slow,
  async (t) => {
    await eventually('the service has no requests', async () => (await usageOf('site_web'))?.requestsPerSecond === 0)
    const both = () => Promise.all([get(nodeAddresses[0], url), get(nodeAddresses[1], `${url}/fail`)])
    const [service, nodes, task] = await eventuallyUnderLoad(both, 'half of the requests fail', async () => {
      const [{ services, nodes }, { items }] = await Promise.all([b.usage.get(), b.usage.tasks({ service: 'site_web' })])
      const web = services.find(({ name }) => name === 'site_web')
      const isHalf = ({ requestsPerSecond = 0, errorsPerSecond = 0 } = {}) =>
        Math.abs(errorsPerSecond / requestsPerSecond - 0.5) < 0.1
      // Each node reports its own period, and a period may hold only the end of a slow request.
      const isFlowing = nodes.slice(0, 2).every(({ requestsPerSecond }) => requestsPerSecond)
      return isFlowing && isHalf(web) && isHalf(items[0]) && ([web, nodes, items[0]] as const)
    })
    t.ok(service?.latencyMs && service.latencyP95Ms && task?.latencyMs && task.memoryBytes)
    t.strictSame(
      nodes.map(({ requestsPerSecond, errorsPerSecond }) => [Boolean(requestsPerSecond), Boolean(errorsPerSecond)]),
      [
        [true, false],
        [true, true],
        [false, false],
      ],
    )
  },
)

await t.test('open connections and unanswered requests count until they end', slow, async (t) => {
  const [socket, hanging] = [dial(published, nodeAddresses[0]), begin(nodeAddresses[1], `${url}/hang`)]
  hanging.request.end()
  hanging.response.catch(() => undefined) // the test breaks it off
  const reads = (expected: string) =>
    eventually(expected, async () => {
      const { connections, requestsInFlight, requestsPerSecond } = (await usageOf('site_web')) ?? {}
      return [connections, requestsInFlight, requestsPerSecond].join() === expected
    })
  t.ok(await reads('1,1,0'))
  socket.destroy()
  hanging.request.destroy()
  t.ok(await reads('0,0,0'))
})

await t.test('requests from an app on a keep-alive connection are counted', slow, async (t) => {
  const agent = a.endpoints.agent()
  const request = async () => once((await once(getWith('http://site_web/', { agent }), 'response'))[0].resume(), 'end')
  // The first connection alone would make half a request a second.
  t.ok(
    await eventuallyUnderLoad(request, 'the rate rises', async () => ((await usageOf('site_web'))?.requestsPerSecond ?? 0) > 2),
  )
})

await t.test('a custom gauge is scraped from the task, and a non-numeric value is reported', slow, async (t) => {
  t.equal(await eventually('the gauge arrives', async () => (await usageOf('site_web'))?.metric), 7)
  await a.services.update('site_web', (spec) => ({ ...spec, autoscale: { ...autoscale, metric: { name: 'broken', target: 1 } } }))
  const fault = await eventually('the fault arrives', async () => (await usageOf('site_web'))?.metricFault)
  t.equal(fault, 'gauge broken at /metrics: its value "NaN" is not a number')
  t.has((await a.usage.tasks({ service: 'site_web' })).items, [{ name: 'site_web.1', nodeName: 'c', metricFault: fault }])
})

await t.test('top shows an admin everything, and a tenant only its own', slow, async (t) => {
  const { key: admin } = await a.access.create({ name: 'admin', role: 'admin' })
  const { key: tenant } = await a.access.create({ name: 'viewer', role: 'viewer', namespace: 'shop' })
  const all = await skein(admin, 'top -A')
  for (const line of [
    /^site_web: gauge broken/m,
    /^c +\d .* \d+% +\d+%$/m,
    /^default +quiet +1( +-){7}$/m,
    /^shop +family\.1 +c +[\d.]+% /m,
  ])
    t.match(all, line)
  t.match(await skein(admin, 'task stats site_web'), /^site_web\.1 +c +[\d.]+% .* - /m)
  const own = JSON.parse(await skein(tenant, 'top -A --format json'))
  t.notMatch(JSON.stringify(own), /web|quiet|host/)
  t.has(own, { services: [{ name: 'family' }], tasks: [{ name: 'family.1' }] })
  t.has(own.nodes[0], { name: 'c', tasks: 1, memoryBytes: own.services[0].memoryBytes })
  await using client = await connect(tenant)
  await t.rejects(client.usage.history({ node: 'c' }), { code: 'ERR_SKEIN_FORBIDDEN' })
  await t.rejects(client.usage.history({ stack: 'site' }), { code: 'ERR_SKEIN_NOT_FOUND' })
  await t.rejects(client.usage.history({ node: 'c', service: 'family' }), { code: 'ERR_SKEIN_INVALID_OPTION' })
  await a.namespace('shop').services.remove('family')
})

// The history has one point for each fixed interval, called a step.
await t.test('the next leader has the last hour of usage history', slow, async (t) => {
  const failedIn = async (peer: Peer, of: Parameters<Peer['usage']['history']>[0]) =>
    (await peer.usage.history(of)).points.find(({ errorsPerSecond }) => errorsPerSecond)
  const before = await eventually('a step has the errors', () => failedIn(a, { service: 'site_web' }))
  await a.stop({ timeoutMs: 0 })
  const after = await eventually('the next leader answers', () => failedIn(b, { stack: 'site' }))
  t.ok(Math.abs(after.at.getTime() - before.at.getTime()) <= 10_000, 'the managers end a step at slightly different times')
  t.ok(await failedIn(b, { node: 'b' }))
  const { points, stepMs } = await b.usage.history({ service: 'site_web' })
  t.strictSame([points.length * stepMs, Object.keys(points[0] ?? {})], [3_600_000, ['at']], 'the time before the start is a gap')
})

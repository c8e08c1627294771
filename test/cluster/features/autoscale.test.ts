/**
 * Tests autoscaling through the CLI, with real tasks behind the proxies of two nodes. A sleeping service is scaled to zero until
 * a request or connection wakes it. `greet` and `requestTcp` connect to an echo task and return which task responded, and `greet`
 * leaves the connection open.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { silentLogger } from '../../../lib/base/logger.js'
import { systemClock, systemRandom } from '../../../lib/base/system.js'
import { connect, createPeer } from '../../../lib/index.js'
import { fakeDeps, run } from '../../support/cli/fake-deps.js'
import { eventually } from '../../support/engine.js'
import { freePort } from '../../support/ports.js'
import { echoTask, exchange, greet, requestTcp } from '../../support/reach.js'
import { get } from '../../support/web.js'

if (process.platform !== 'linux') {
  t.plan(0, 'needs loopback addresses other than 127.0.0.1')
  process.exit()
}
t.setTimeout(600_000)
const slow = { timeout: 300_000 }
const dir = mkdtempSync(join(tmpdir(), 'skein-autoscale-'))
const [near, far] = ['127.0.43.1', '127.0.43.2'] as const
const shared = { httpPort: await freePort(), httpsPort: await freePort(), logger: silentLogger }
const a = await createPeer({ ...shared, name: 'a', listen: `${near}:0`, dir: join(dir, 'a') })
const b = await createPeer({ ...shared, name: 'b', listen: `${far}:0`, join: await a.invite('worker') })
t.teardown(async () => {
  for (const peer of [b, a]) await peer.stop({ timeoutMs: 0 })
  rmSync(dir, { recursive: true, force: true })
})

const server = join(dir, 'server.cjs')
writeFileSync(server, `require('http').createServer((request, response) => request.pipe(response)).listen(process.env.PORT)`)
const quickly = { update: { monitorMs: 200 }, placement: { constraints: [`node.id == ${a.id}`] } }
const sleepy = { min: 0, max: 1, downAfterMs: 1_000 }

async function skein(commandLine: string): Promise<{ readonly code: number; readonly text: string }> {
  const deps = fakeDeps({ cwd: dir, env: { SKEIN_DIR: join(dir, 'a') }, clock: systemClock, random: systemRandom, connect })
  return { code: await run(deps, commandLine), text: deps.out() + deps.err() }
}

const visit = (host: string, sent?: string) =>
  get(far, `http://${host}:${shared.httpPort}/`, { method: sent === undefined ? 'GET' : 'POST' }, sent)
const asleep = (name: string) => eventually(`${name} sleeps`, async () => (await a.services.get(name)).asleep)

t.test('a routed service sleeps despite its probes, wakes for many requests, and grows', slow, async (t) => {
  const file = `
services:
  web:
    command: [${process.execPath}, ${server}]
    x-skein-routes: [{ host: web.test }]
    x-skein-ready: { http: { path: / }, interval: 200ms, timeout: 30s }
    deploy:
      replicas: 3
      update_config: { monitor: 200ms }
      x-skein-autoscale: { min: 0, max: 1, down_after: 1s }`
  writeFileSync(join(dir, 'stack.yaml'), file)
  t.match(await skein('stack deploy -c stack.yaml shop'), { code: 0, text: /replicas.*ignored/ })
  await asleep('shop_web')
  t.match(await skein('service ls'), { code: 0, text: /0\/0, asleep/ })
  t.match(await skein('stack plan -c stack.yaml shop --exit-code'), { code: 0 })
  t.match(await skein('stack deploy -c stack.yaml shop'), { code: 0 })
  t.match(await skein('service scale shop_web=2'), { code: 1, text: /skein service autoscale shop_web --min/ })
  t.match(await a.services.get('shop_web'), { asleep: true, specVersion: 1 })

  const bodies = Array.from({ length: 30 }, (_, at) => `order ${at}`)
  t.strictSame(await Promise.all(bodies.map(async (body) => (await visit('web.test', body)).body)), bodies)

  t.match(await skein('service autoscale shop_web --max 2 --rps 0.5'), { code: 0, text: /min 0, max 2, rps 0.5, down-after 1s/ })
  await eventually('two replicas run', async () => {
    if ((await visit('web.test')).status !== 200) t.fail('a request failed')
    return (await a.services.get('shop_web')).running === 2
  })
  t.match(await skein('events'), { text: /1 to 2: [\d.]+ requests a second, target 0.5/ })
  await asleep('shop_web')
  t.match(await skein('service autoscale shop_web --off'), { code: 0, text: /autoscaling is off/ })
  t.match(await a.services.get('shop_web'), { running: 1, specVersion: 1, scaling: undefined })
})

t.test('a connection wakes a service, and keeps it awake while it is open', slow, async (t) => {
  const published = await freePort()
  const spec = { task: echoTask, autoscale: sleepy, ...quickly }
  // Only tasks on a network have endpoints, which show when their node drains them.
  await a.networks.create({ name: 'back' })
  const isReady = (): boolean => a.endpoints.list({ service: 'echo' }).some(({ state }) => state === 'ready')
  const onNetwork = { ...echoTask, networks: ['back'] }
  await a.services.create({ ...spec, name: 'echo', task: onNetwork, ports: [{ published }] }, { wait: true })
  await asleep('echo')
  const { socket, task } = await greet(far, published)
  // The second service proves that enough time has passed: it starts later, and falls asleep twice meanwhile.
  await a.services.create({ ...spec, name: 'inner', ports: [{ name: 'echo' }] }, { wait: true })
  await asleep('inner')
  const { host, port } = await b.endpoints.address('inner')
  t.ok(await requestTcp(host, port), 'a connection by service name wakes the service')
  await asleep('inner')
  t.ok(isReady())
  t.equal(String(await exchange(socket, 'still there')), 'still there')
  await asleep('echo')
  await eventually('it drains', async () => !isReady())
  t.not(await requestTcp(far, published), task, 'a client that comes while the last task stops gets the next task')
})

t.test('a wake that fails ends with 503 and its cause', slow, async (t) => {
  const autoscale = { ...sleepy, wakeTimeoutMs: 500 }
  await a.services.create({
    name: 'deaf',
    // Only its first task listens.
    task: { command: ['sh', '-c', 'mkdir "$0" && exec "$@"; sleep 600', join(dir, 'once'), process.execPath, server] },
    routes: [{ host: 'deaf.test' }],
    autoscale,
    ...quickly,
  })
  await asleep('deaf')
  t.equal((await visit('deaf.test')).status, 503)
  t.match(await skein('service logs deaf --access'), { text: /did not wake within 500 ms/ })
  await asleep('deaf')
})

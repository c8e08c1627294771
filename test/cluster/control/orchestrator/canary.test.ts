/**
 * Tests readiness checks and canary deploys through the CLI, with real tasks behind the proxies of two nodes. A canary runs the
 * new version beside the old one and gets `percent` of the requests, until it is promoted to a full rollout, by hand or after a
 * set time. Exit code 3 means that the update was rolled back, and 4 here means that a canary is waiting to be promoted.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { systemClock, systemRandom } from '../../../../lib/base/system.js'
import { connect, createPeer } from '../../../../lib/index.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { eventually } from '../../../support/engine.js'
import { freePort } from '../../../support/ports.js'
import { get } from '../../../support/web.js'

if (process.platform !== 'linux') {
  t.plan(0, 'needs loopback addresses other than 127.0.0.1')
  process.exit()
}
t.setTimeout(600_000)
const slow = { timeout: 200_000 }
const dir = mkdtempSync(join(tmpdir(), 'skein-canary-'))
const nodeAddresses = ['127.0.41.1', '127.0.41.2'] as const
const shared = { httpPort: await freePort(), httpsPort: await freePort(), logger: silentLogger }
const a = await createPeer({ ...shared, name: 'a', listen: `${nodeAddresses[0]}:0`, dir: join(dir, 'a') })
const b = await createPeer({ ...shared, name: 'b', listen: `${nodeAddresses[1]}:0`, join: await a.invite('worker') })
t.teardown(async () => {
  for (const peer of [b, a]) await peer.stop({ timeoutMs: 0 })
  rmSync(dir, { recursive: true, force: true })
})

/** A server that responds with its release name. It is not ready while the file `outage` exists. */
writeFileSync(
  join(dir, 'server.cjs'),
  `const { RELEASE, PORT } = process.env
let requests = 0
require('http').createServer(({ url }, response) => {
  if (url === '/hang') return
  if (url === '/events') return response.setHeader('Content-Type', 'text/event-stream').flushHeaders()
  if (url === '/ready') response.statusCode = require('fs').existsSync(__dirname + '/outage') ? 503 : 200
  else if (RELEASE === 'faulty' && ++requests % 3 === 0) response.statusCode = 500
  response.end(RELEASE)
}).listen(PORT)`,
)

async function skein(commandLine: string): Promise<{ readonly code: number; readonly text: string }> {
  const deps = fakeDeps({ cwd: dir, env: { SKEIN_DIR: join(dir, 'a') }, clock: systemClock, random: systemRandom, connect })
  return { code: await run(deps, commandLine), text: deps.out() + deps.err() }
}

function deploy(release: string, canary: string): ReturnType<typeof skein> {
  const file = `
services:
  web:
    command: [${process.execPath}, ${dir}/server.cjs]
    environment: { RELEASE: ${release} }
    x-skein-routes: [{ host: web.test }]
    x-skein-ready: { http: { path: /ready }, interval: 100ms, timeout: 30s }
    deploy: { replicas: 2, update_config: { monitor: 200ms, x-skein-canary: ${canary} } }
  worker:
    command: [sleep, '600']
    environment: { RELEASE: ${release} }
    depends_on: [web]
    deploy: { update_config: { monitor: 200ms } }`
  writeFileSync(join(dir, 'stack.yaml'), file)
  return skein('stack deploy -c stack.yaml shop')
}

/** Sends requests, and counts the responses by release, or by status if that is not 200. */
async function responses(count: number): Promise<Record<string, number>> {
  const counts: Record<string, number> = {}
  for (let at = 0; at < count; at++) {
    const { status, body } = await get(nodeAddresses[at % 2] as string, `http://web.test:${shared.httpPort}/`)
    const key = status === 200 ? body : String(status)
    counts[key] = (counts[key] ?? 0) + 1
  }
  return counts
}

const waitUntilAllRespond = (key: string) =>
  eventually(`all answer ${key}`, async () => (await responses(6).catch(() => undefined))?.[key] === 6)
const runningIds = async () =>
  (await a.tasks.list({ service: 'shop_web' })).items.filter(({ observed }) => observed === 'running').map(({ id }) => id)

t.test('tasks that are not ready get no request, keep running, and say why', slow, async (t) => {
  t.has(await deploy('v1', '{ percent: 25 }'), { code: 0 })
  await waitUntilAllRespond('v1')
  const before = await runningIds()
  writeFileSync(join(dir, 'outage'), '')
  await eventually('none is ready', async () => (await a.services.get('shop_web')).ready === 0)
  await waitUntilAllRespond('503')
  for (const commandLine of [
    'service ps shop_web --wide',
    'rollout status shop_web',
    `why http://web.test:${shared.httpPort}/ --address ${nodeAddresses[0]} --wide`,
  ])
    t.match((await skein(commandLine)).text, 'not ready: GET /ready answered 503', commandLine)
  for (const commandLine of ['service ls', 'status']) t.match((await skein(commandLine)).text, '2 not ready', commandLine)
  await eventually('an event says so', async () => /unready/.test((await skein('events')).text))
  const update = await skein('service update shop_web --env-add RELEASE=v2 --update-progress-deadline 2s')
  t.match(update, { code: 3, text: /was not ready within 2 s/ })
  rmSync(join(dir, 'outage'))
  await waitUntilAllRespond('v1')
  t.same(await runningIds(), before)
})

t.test(
  'a deploy with a manual canary exits with 4, even with a dependent service, and the canary gets its share of requests',
  slow,
  async (t) => {
    t.match(await deploy('v2', '{ percent: 25 }'), { code: 4, text: /skein rollout promote shop_web/ })
    await eventually('the share is a quarter', async () => (await responses(40)).v2 === 10)
    t.match(await skein('rollout status shop_web'), { code: 0, text: /canary +waiting: 1 replica, 25% of the requests/ })
    await eventually(
      'both proxies are counted',
      async () => ((await a.services.get('shop_web')).rollout?.canary?.counts?.old.requests ?? 0) >= 30,
    )
    t.has(await skein('service scale shop_web=3'), { code: 0 })
    const promotion = await skein('rollout promote shop_web')
    t.equal(promotion.code, 0)
    t.notMatch(promotion.text, 'blocked: promoted')
    t.same(await responses(6), { v2: 6 })
    t.has(await skein('rollout status --wait shop_worker'), { code: 0 })
    t.has(await skein('stack rollback shop'), { code: 0 }, 'a rollback has no canary')
    t.same(await responses(6), { v1: 6 })
  },
)

t.test('a canary that fails a third of its requests is rolled back', slow, async (t) => {
  let isOver = false
  const update = skein('service update shop_web --env-add RELEASE=faulty --canary-percent 50 --canary-promote 10m').finally(
    () => {
      isOver = true
    },
  )
  await eventually('the update has ended', async () => (await responses(30)) && isOver)
  t.match(await update, { code: 3, text: /the canary failed \d+ of \d+ requests \(3\d.*the old version failed 0 of/ })
  t.same(await responses(6), { v1: 6 })
})

t.test('blue/green gives the new version no request, and an abort ends it', slow, async (t) => {
  t.has(await skein('service update shop_web --env-add RELEASE=v3 --canary-percent 0 --canary-replicas all'), { code: 4 })
  t.same(await responses(10), { v1: 10 })
  t.equal((await skein('service ps shop_web')).text.match(/ canary$/gm)?.length, 2)
  await eventually(
    'the endpoints say so',
    async () => (await skein('service endpoints shop_web')).text.match(/withheld/g)?.length === 2,
  )
  t.equal(a.endpoints.list({ service: 'shop_web' }).filter(({ eligible }) => eligible).length, 2)
  await t.rejects(a.services.wait([await a.services.get('shop_web')]), {
    code: 'ERR_SKEIN_UPDATE_PAUSED',
    detail: { canaryOf: 'shop_web' },
  })
  t.has(await skein('rollout abort shop_web'), { code: 0 })
  t.match(await skein('rollout promote shop_web'), { code: 1, text: /no canary to promote/ })
})

t.test('a timed canary without requests is promoted, and says so', slow, async (t) => {
  t.match(await skein('service update shop_web --env-add RELEASE=v4 --canary-promote 200ms'), {
    code: 0,
    text: /too few requests/,
  })
})

t.test('an open event stream counts as served, and a request that hangs as unanswered', slow, async (t) => {
  t.has(await skein('service update shop_web --env-add RELEASE=v5 --canary-percent 100 --canary-promote manual'), { code: 4 })
  const counted = async () => (await a.services.get('shop_web')).rollout?.canary?.counts?.canary
  await eventually('the canary answers', async () => (await responses(1)).v5)
  const open = ['/events', '/hang'].map((path) =>
    request({ host: nodeAddresses[0], port: shared.httpPort, path, headers: { host: 'web.test' } }, (response) =>
      response.resume(),
    )
      .on('error', () => {})
      .end(),
  )
  await eventually('both are counted', async () => {
    const { requests = 0, errors = 0, unanswered } = (await counted()) ?? {}
    return requests - errors === 2 && unanswered === 1
  })
  for (const each of open) each.destroy()
  await eventually('none is open', async () => (await counted())?.unanswered === undefined)
})

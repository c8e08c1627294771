/**
 * Tests rolling updates through the CLI, under 200 requests a second. The fleet is three managers and two workers in child
 * processes, and the tasks are real HTTP servers. A slot is one replica's stable identity, such as `web.2`. A plan is a dry run.
 * The CLI exits with 3 after an automatic rollback, 4 if a rollout fails or pauses, and 1 for other errors.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { systemClock, systemRandom } from '../../../../lib/base/system.js'
import { clientUrl, fetchText, leaderOf } from '../../../../lib/frontends/cli/demo/observe.js'
import { bootstrapDemoCluster } from '../../../../lib/frontends/cli/demo/scenario.js'
import { connect, inlineDriver } from '../../../../lib/index.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { eventually, startPeer } from '../../../support/cluster.js'
import { openFleet } from '../../../support/fleet.js'

t.setTimeout(900_000)
const slow = { timeout: 300_000 }
const fleet = await openFleet()
t.teardown(() => fleet.stop())
const { cluster } = await bootstrapDemoCluster(fleet, () => undefined)
t.teardown(() => cluster[Symbol.asyncDispose]())

/** The client is a task of an embedded peer, so it knows the endpoints also while there is no leader. */
const idle = ({ signal }: { signal: AbortSignal }) =>
  new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()))
const app = await startPeer(t, { join: await cluster.invite('worker'), drivers: [inlineDriver({ functions: { idle } })] })
await cluster.services.create({ name: 'client', task: { driver: 'inline', command: ['idle'] } })

/**
 * Responds with its release name. It is unhealthy while its slot has a `hold` file, and crashes on a request for /crash. The
 * release `deaf` never listens, and `brittle` crashes after 3 s.
 */
const server = `
const { RELEASE, PORT, SKEIN_SLOT } = process.env
const crash = () => { console.error('out of luck in ' + RELEASE); process.exit(1) }
const server = require('http').createServer((request, response) => {
  if (request.url === '/crash') crash()
  response.statusCode = request.url === '/up' && require('fs').existsSync('hold-' + RELEASE + SKEIN_SLOT) ? 503 : 200
  response.end(RELEASE)
})
console.log('starting ' + RELEASE)
if (RELEASE === 'deaf') setInterval(() => {}, 1000)
else server.listen(PORT)
if (RELEASE === 'brittle') setTimeout(crash, 3000)
process.on('SIGTERM', () => server.close(() => process.exit(0)))`

const health = { http: { path: '/up' }, startIntervalMs: 100, timeoutMs: 30_000, startPeriodMs: 300_000 }
await cluster.services.create(
  {
    name: 'web',
    task: { command: [process.execPath, '-e', server], env: { RELEASE: 'v1' }, workingDir: fleet.dir, health },
    ports: [{}],
    mode: { replicas: 3 },
    placement: { constraints: ['node.role == worker'] },
    update: { monitorMs: 300 },
  },
  { wait: true },
)

/** Runs a command in this process over a real connection, which saves a start of Node for each command. */
async function skein(commandLine: string): Promise<{ readonly code: number; readonly out: string; readonly err: string }> {
  const env = { SKEIN_CONNECT: clientUrl(fleet) }
  const deps = fakeDeps({ cwd: fleet.dir, env, clock: systemClock, random: systemRandom, connect })
  return { code: await run(deps, commandLine), out: deps.out(), err: deps.err() }
}

const deploy = (release: string, flags = '') => skein(`service update web --env-add RELEASE=${release} ${flags}`.trim())
const endpoints = () => app.endpoints.list({ service: 'web' }).filter(({ eligible }) => eligible)
const urlOf = ({ host, ports }: ReturnType<typeof endpoints>[number]): string => `http://${host}:${ports[0]}/`
const tasks = async () => (await cluster.tasks.list({ service: 'web' })).items
const runningIds = async () => (await tasks()).filter(({ observed }) => observed === 'running').map(({ id }) => id)
const allServe = (release: string) =>
  eventually(
    `three endpoints serve ${release}`,
    async () => (await Promise.all(endpoints().map(urlOf).map(fetchText))).join() === [release, release, release].join(),
  )

/** Stalls a rollout at this slot by keeping the slot's new task unhealthy until `release()` is called. */
function hold(release: string, slot: number) {
  const file = join(fleet.dir, `hold-${release}${slot}`)
  writeFileSync(file, '')
  const isThere = async () => (await tasks()).some((task) => task.slot === slot && task.observed === 'starting')
  return { reached: () => eventually(`slot ${slot} is exchanged`, isThere), release: () => rmSync(file) }
}

/** Sends a request every 5 ms while `action` runs. Endpoints travel by gossip, so a request that fails goes to another endpoint. */
async function underLoad(t: Test, action: () => Promise<unknown>): Promise<void> {
  const requests: Promise<boolean>[] = []
  let repeated = 0
  const request = async (attempt: number): Promise<boolean> => {
    for (const tried = new Set<string>(); ; repeated++) {
      const urls = endpoints()
        .map(urlOf)
        .filter((url) => !tried.has(url))
      const url = urls[attempt % urls.length]
      if (url === undefined) return false
      if (await fetchText(url).catch(() => false)) return true
      tried.add(url)
    }
  }
  const timer = setInterval(() => requests.push(request(requests.length)), 5)
  await action().finally(() => clearInterval(timer))
  const failed = (await Promise.all(requests)).filter((isServed) => !isServed).length
  t.ok(
    requests.length > 0 && failed === 0,
    `${failed} of ${requests.length} requests failed, ${repeated} needed another endpoint`,
  )
}

await allServe('v1')

await t.test('a good version is planned, and applied only at the version of its plan', slow, async (t) => {
  t.match(await skein('service rollback web'), { code: 1, err: /no earlier version/ })
  const { out } = await deploy('v2', '--plan')
  t.match(out, /~ task\.env\.RELEASE\n {2}1\. \w+ web\.1 .*\(start-first\)\n {2}2\. /)
  const flag = /--if-version \d+/.exec(out)?.[0]
  await underLoad(t, async () => t.match(await deploy('v2', flag), { code: 0, out: /converged: 3\/3/ }))
  await allServe('v2')
  t.match(await deploy('v3', flag), { code: 1, err: /VERSION_CONFLICT/ })
  t.match((await skein('rollout status web')).out, /web: completed\nversion +2\nslots +3\/3 done, 0 failed/)
})

await t.test('a version that never gets healthy, or crashes after 3 s, stops no old task', slow, async (t) => {
  const before = await runningIds()
  await underLoad(t, async () => {
    t.match(await deploy('deaf', '--update-progress-deadline 1s'), {
      code: 3,
      err: /rolled back to version 2: .*healthy within 1 s/,
    })
    t.match(await deploy('brittle', '--update-monitor 2m'), {
      code: 3,
      err: /exited with code 1.*last lines.*out of luck in brittle/s,
    })
  })
  t.strictSame(await runningIds(), before)
})

await t.test('a crash of the first new replica while the third is being replaced rolls back all replicas', slow, async (t) => {
  const third = hold('late', 3)
  await underLoad(t, async () => {
    const deployed = deploy('late')
    await third.reached()
    const id = (await runningIds())[0]
    const first = await eventually('its endpoint', async () => endpoints().find(({ task }) => task === id))
    await t.rejects(fetchText(`${urlOf(first)}crash`))
    t.match(await deployed, { code: 3, err: /web\.1 on w\d failed.*out of luck in late/s })
  })
  await allServe('v2')
})

await t.test('a later deploy supersedes one in progress, whose command reports that', slow, async (t) => {
  const second = hold('loser', 2)
  await underLoad(t, async () => {
    const loser = deploy('loser')
    await second.reached()
    t.match(await Promise.all([loser, deploy('v3')]), [{ code: 1, err: /superseded by another deploy/ }, { code: 0 }])
  })
  await allServe('v3')
})

await t.test('a rollout is paused, resumed, and rolled back on request', slow, async (t) => {
  const second = hold('v4', 2)
  const deployed = deploy('v4')
  await second.reached()
  t.match(await skein('rollout pause web'), { code: 0, out: /web: paused/ })
  t.match(await deployed, { code: 4, err: /paused on request/ })
  second.release()
  t.match(await skein('rollout resume web'), { code: 0 })
  await allServe('v4')
  t.match((await skein('rollout history web')).out, /current.*good.*unproven.*failed/s)
  t.match(await skein('service rollback web'), { code: 0 })
  await allServe('v3')
})

/** Each step writes its name and the secret to the file `order`. The job fails while the file `locked` exists. */
const stackFile = `
x-common: &common { working_dir: ., secrets: [key], networks: [back] }
services:
  nap:
    <<: *common
    command: sh -c 'echo nap $$(cat $$SKEIN_SECRETS/key) >> order; exec sleep 1000'
    x-skein-pre-deploy: sh -c 'echo migrate $$(cat $$SKEIN_SECRETS/key) >> order'
    healthcheck: { test: tail -n 1 order | grep nap }
    depends_on: { seed: { condition: service_completed_successfully } }
    deploy: { update_config: { monitor: 100ms } }
  seed:
    <<: *common
    command: sh -c '[ ! -f locked ] && echo seed $$(cat $$SKEIN_SECRETS/key) >> order'
    deploy: { mode: replicated-job, restart_policy: { condition: none } }
networks: { back: {} }
secrets: { key: { file: key } }`
const write = (name: string, text = ''): void => writeFileSync(join(fleet.dir, name), text)

await t.test('a stack is planned, and deployed only from the state of its plan', slow, async (t) => {
  write('compose.yaml', stackFile)
  write('key', 'a')
  const { out } = await skein('stack plan shop')
  t.match(out, /\+ network shop_back\n.*shop_nap: create.*1\. start shop_nap\.1 on /s)
  const command = `stack deploy -c compose.yaml ${/--if-version \d+/.exec(out)?.[0]} shop`
  t.match([await skein(command), await skein(command)], [{ code: 0 }, { code: 1, err: /has changed since the plan/ }])
})

await t.test(
  'a changed secret reaches a job, a pre-deploy task and a replica in order, also after a failure',
  slow,
  async (t) => {
    write('key', 'b')
    write('locked')
    t.match(await skein('deploy shop --yes'), { code: 4, err: /shop_nap: not updated, because the migration has not succeeded/ })
    rmSync(join(fleet.dir, 'locked'))
    t.match(await skein('deploy shop --yes'), { code: 0 })
    t.equal(readFileSync(join(fleet.dir, 'order'), 'utf8'), 'seed a\nmigrate a\nnap a\nseed b\nmigrate b\nnap b\n')
    await cluster.services.remove('shop_nap')
  },
)

await t.test('the next leader continues a rollout at its step', slow, async (t) => {
  const second = hold('v5', 2)
  await underLoad(t, async () => {
    const deployed = deploy('v5')
    await second.reached()
    await fleet.kill(await leaderOf(cluster, fleet))
    second.release()
    t.match(await deployed, { code: 0 })
  })
  await allServe('v5')
  const { specVersion } = await cluster.services.get('web')
  t.equal((await tasks()).filter((task) => task.specVersion === specVersion).length, 3, 'no replica was replaced twice')
})

await t.test('a drain loses no request, respects minRunning, and lists the tasks that it had to stop', slow, async (t) => {
  const budget = (minRunning: number) => cluster.services.update('web', (spec) => ({ ...spec, availability: { minRunning } }))
  await budget(3)
  await underLoad(t, async () => t.match(await skein('node drain w1'), { code: 0 }))
  await t.rejects(cluster.nodes.drain('w2'), { code: 'ERR_SKEIN_PRECONDITION', message: /availability\.minRunning 3/ })
  await t.rejects(cluster.nodes.drain('w2', { timeoutMs: -1 }), { code: 'ERR_SKEIN_INVALID_OPTION', message: /^timeoutMs/ })
  await budget(0)
  const { drain } = await cluster.nodes.drain('w2', { wait: true, timeoutMs: 500, force: true })
  t.strictSame([drain?.stopped, await runningIds()], [['web.1', 'web.2', 'web.3'], []])
})

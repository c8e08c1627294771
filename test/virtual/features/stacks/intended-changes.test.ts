/**
 * Tests that a plan says what a deploy restarts or leaves behind, and that a restart or a signal does only what was asked. The
 * Docker engine is a fake. The CLI runs in this process, on virtual time.
 */

import { EventEmitter, once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { releaseLevel } from '../../../../lib/base/version.js'
import { inlineDriver, type RuntimeDriver } from '../../../../lib/index.js'
import type { EngineCalls, EngineStore } from '../../../../lib/runtime/drivers/engine-store.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { clock, connect, eventually, startPeer } from '../../support.js'

const digestOf = (digit: number) => `sha256:${String(digit).repeat(64)}`
const app = { image: 'registry.test/app:1', command: 'serve' }

async function setUp(t: Test) {
  const state = {
    digest: digestOf(1),
    starts: 0,
    signals: [] as string[],
    imageVolumes: [] as string[],
    unenforced: [] as NonNullable<EngineCalls['surveyHost'][1]['unenforced']>,
    ofCompose: [] as EngineCalls['listUnnamedVolumes'][1],
  }
  const exits = new EventEmitter()
  const functions = {
    crash: () => Promise.reject(new Error('bad settings')),
    async serve({ signal }: { readonly signal: AbortSignal }) {
      state.starts++
      await Promise.race([once(signal, 'abort'), once(exits, 'exit')])
    },
  }
  const inline = inlineDriver({ functions })
  const calls: Partial<EngineStore['calls']> = {
    surveyHost: async () => ({ machines: [], networks: [], unenforced: state.unenforced }),
    listVolumes: async () => [],
    findImage: async () => (state.imageVolumes.length === 0 ? {} : { volumes: state.imageVolumes }),
    askRegistry: async () => ({ type: 'found', digest: state.digest }),
    startBuild: async () => null,
    feedBuild: async () => true,
    readBuild: async () => ({ lines: [], next: 0, end: { digest: state.digest } }),
    endBuild: async () => null,
    listUnnamedVolumes: async ({ project }) => (project === 'shop' ? state.ofCompose : []),
    async signalContainers({ signal }) {
      state.signals.push(signal)
      if (signal === 'SIGTERM') clock.after(5_000, () => exits.emit('exit'))
      return [{ name: 'box', hasExited: signal === 'SIGKILL' }]
    },
    listProcesses: async () => [{ name: 'box', titles: ['PID', 'CMD'], processes: [['7', 'serve --all']] }],
  }
  const docker: RuntimeDriver = {
    ...inline,
    name: 'docker',
    abilities: ['images', 'mounts', 'networks'],
    store: { calls: calls as EngineStore['calls'], connect() {} },
  }
  const peer = await startPeer(t, {
    name: 'n1',
    listen: '127.0.0.1:0',
    drivers: [docker, { ...inlineDriver({ functions }), name: 'process' }],
  })
  await eventually('the feature level has risen', async () => (await peer.clusterStatus()).level === releaseLevel)
  const [cwd, manager] = [t.testdir({ Dockerfile: 'FROM scratch' }), await peer.invite('manager')]
  const write = (services: object, more = {}) =>
    writeFileSync(join(cwd, 'compose.yaml'), JSON.stringify({ name: 'shop', services, ...more }))
  /** Resolves with all that the command has printed. */
  const cli = async (line: string, code = 0, key = manager): Promise<string> => {
    const deps = fakeDeps({ cwd, env: { SKEIN_CONNECT: key }, clock, connect })
    t.equal(await run(deps, line), code, line, { stderr: deps.err() })
    return deps.err() + deps.out()
  }
  return { peer, state, cwd, write, cli }
}

t.test('a rollback says so if it undoes a release that succeeded', async (t) => {
  const { write, cli } = await setUp(t)
  for (const tag of [1, 2]) {
    write({ web: { ...app, environment: [`TAG=${tag}`] } })
    await cli('deploy --yes')
  }
  write({ web: { ...app, ports: ['none'] } })
  await cli('deploy --yes', 1)
  const [, back = ''] = /undoes release 2, which succeeded.* run skein (.+)/.exec(await cli('stack rollback shop')) ?? []
  t.equal(back, 'stack rollback shop --to 2')
  t.notMatch(await cli(back), /undoes/)
})

t.test('a plan and a deploy say why each service restarts, and mark those with volumes', async (t) => {
  const { state, cwd, write, cli } = await setUp(t)
  const more = { volumes: { data: {} }, secrets: { key: { file: 'key' } } }
  const [db, still] = [
    { ...app, volumes: ['data:/data'] },
    { ...app, image: `${app.image}@${digestOf(1)}` },
  ]
  writeFileSync(join(cwd, 'key'), 'one')
  write({ db, web: { ...still, secrets: ['key'] }, idle: still }, more)
  await cli('deploy --yes')
  state.digest = digestOf(2)
  writeFileSync(join(cwd, 'key'), 'two')
  const idle = { ...still, deploy: { labels: ['note=1'] } }
  write({ db, web: { ...still, secrets: ['key'], environment: ['TOKEN=hidden'] }, idle }, more)
  for (const line of ['stack plan', 'deploy --yes']) {
    const said = await cli(line)
    t.match(said, 'shop_db restarts, because it gets another image under the name registry.test/app:1; it has volumes at /data\n')
    t.match(said, 'shop_web restarts, because the variable TOKEN changes, and the secret key changes\n')
    t.notMatch(said, /shop_idle restarts|hidden/)
  }
})

t.test('a deploy without a build keeps the image to which a service was rolled back', async (t) => {
  const { peer, state, write, cli } = await setUp(t)
  write({ web: { ...app, build: '.' } })
  for (state.digest of [digestOf(1), digestOf(2)]) await cli('deploy --yes')
  await cli('service rollback shop_web')
  write({ web: { ...app, build: '.', environment: ['PASSWORD=new'] } })
  t.match(await cli('deploy --yes --no-build'), /shop_web keeps the earlier image.*rolled back.*omit --no-build/)
  t.match((await peer.services.get('shop_web')).spec.task, { image: digestOf(1), env: { PASSWORD: 'new' } })
})

t.test('a stale deploy or rollback prints the new plan', async (t) => {
  const { write, cli } = await setUp(t)
  const deploy = (setting: string) => {
    write({ web: { ...app, environment: [`${setting}=1`] } })
    return cli('deploy --yes')
  }
  for (const setting of ['ONE', 'TWO']) await deploy(setting)
  const version = /--if-version (\d+)/.exec(await cli('stack rollback shop --plan'))?.[1]
  await deploy('THREE')
  t.match(await cli(`stack rollback shop --if-version ${version}`, 1), /would return to release 2\n.*task\.env\.TWO/s)
  write({ web: { ...app, environment: ['FOUR=1'] } })
  t.match(await cli(`deploy --yes --if-version ${version}`, 1), /only from this state, add --if-version \d+/)
})

t.test('a plan warns that a build may restart a service with data', async (t) => {
  const { state, write, cli } = await setUp(t)
  const db = { ...app, image: 'registry.test/db:1', build: '.', volumes: ['data:/data'] }
  write({ db, web: { ...app, build: '.' } }, { volumes: { data: {} } })
  t.notMatch(await cli('deploy --yes'), /restarts/)
  const plan = await cli('stack plan')
  t.match(plan, /shop_db has data, and restarts if its build gives a new image.*--no-build/)
  t.match(plan, 'shop_web restarts if its build gives a new image\n')
  t.notMatch(plan, /shop_web has data/)
  t.notMatch(await cli('stack plan --no-build'), /restarts/)
  t.notMatch(await cli('deploy --yes'), /has data/, 'a deploy that asks nothing waits for the build')
  state.digest = digestOf(2)
  t.match(await cli('deploy --yes'), /shop_db has data, and restarts because its build gave a new image/)
})

t.test("a plan and the first up name the data in Compose's unnamed volumes", async (t) => {
  const { state, write, cli } = await setUp(t)
  const volume = { container: 'shop-broker-1', service: 'broker', slot: 1 }
  state.ofCompose = [
    { ...volume, name: 'a'.repeat(64), path: '/broker/data' },
    { ...volume, name: 'b'.repeat(64), path: '/logs' },
    { ...volume, name: 'c'.repeat(64), path: '/data', service: 'gone' },
  ]
  write({ broker: { ...app, volumes: ['logs:/logs'] } }, { volumes: { logs: {} } })
  for (const line of ['stack plan --mode compose', 'compose up -d']) {
    const said = await cli(line)
    t.match(said, 'docker cp shop-broker-1:/broker/data/. - | skein volume import /skein-image/broker/data@shop_broker.1 --to n1')
    t.match(said, 'docker cp shop-broker-1:/logs/. - | skein volume import shop_logs --to n1')
    t.notMatch(said, ':/data')
    // MySQL keeps a link to its socket among its data. Before the first up there is nothing that an import should replace.
    t.match(said, line.includes('plan') ? '--to n1 --outside-links\n' : /replaces what .* --to n1 --outside-links --force\n/)
  }
  t.notMatch(await cli('compose up -d'), /docker cp/)
})

t.test('a limit that the host cannot enforce is named by the plan, and stops no container', async (t) => {
  const { peer, state, write, cli } = await setUp(t)
  state.unenforced = ['memory']
  write({ wiki: { ...app, cpus: 1 } })
  await cli('compose up -d')
  write({ wiki: { ...app, mem_limit: '256m' } })
  t.match(await cli('stack plan'), /shop_wiki cannot start on n1: .*cannot enforce the memory limit/)
  t.match(await cli('compose up -d', 1), /cannot enforce the memory limit.*nothing was changed/)
  t.strictSame([state.starts, (await peer.services.get('shop_wiki')).running], [1, 1])
  const limited = { deploy: { resources: { limits: { memory: '256m' } } } }
  write({
    wiki: { ...app, cpus: 1 },
    plain: { command: 'serve', 'x-skein-driver': 'process', ...limited },
    idle: { ...app, deploy: { ...limited.deploy, replicas: 0 } },
  })
  t.notMatch(await cli('compose up -d'), /cannot start/, 'neither a process nor a service without replicas needs the engine')
})

t.test('a worker says where to deploy', async (t) => {
  const { peer, write, cli } = await setUp(t)
  write({ web: app })
  t.match(await cli('compose up -d', 1, await peer.invite('worker')), /a worker cannot manage stacks.*deploy\.placement/)
})

t.test('compose kill and top', async (t) => {
  const { peer, state, write, cli } = await setUp(t)
  write({ web: { ...app, restart: 'always' }, db: app })
  await cli('compose up -d')
  t.match(await cli('compose top web'), /box\nPID +CMD\n7 +serve --all\n/)
  t.match(await cli('compose kill -s HUPP', 2), /HUPP.*SIGHUP/)
  await cli('compose kill -s HUP web wbe', 1)
  await t.rejects(peer.tasks.signal('shop_web', '0'), { code: 'ERR_SKEIN_INVALID_OPTION' })
  const viewer = (await peer.access.create({ name: 'viewer', role: 'viewer' })).key
  for (const line of ['restart web', 'kill -s HUP web', 'top']) t.match(await cli(`compose ${line}`, 1, viewer), /FORBIDDEN/)
  t.match(await cli('stack plan', 1, viewer), /stacks.plan was refused: .*that needs the role deployer/)
  t.strictSame(state.signals, [])

  await cli('compose kill -s hup')
  t.strictSame([state.signals, (await peer.services.get('shop_web')).stopped], [['SIGHUP', 'SIGHUP'], undefined])
  await cli('compose kill web')
  t.match(await peer.services.get('shop_web'), { running: 0, stopped: Object }, 'as under Compose, it is not restarted')
  t.match(await peer.services.get('shop_db'), { running: 1 })
})

t.test('a container that takes its time to exit on a signal stays stopped too', async (t) => {
  const { peer, write, cli } = await setUp(t)
  write({ web: { ...app, restart: 'always' } })
  await cli('compose up -d')
  t.match(await cli('compose kill -s INT web'), /shop_web still runs.*compose stop/)
  t.match(await peer.services.get('shop_web'), { running: 1, stopped: undefined })
  t.match(await cli('compose kill -s TERM web'), 'got SIGTERM, and stopped')
  t.match(await peer.services.get('shop_web'), { running: 0, stopped: Object })
})

t.test('the preview of a service with a build and no image name says that its image is built', async (t) => {
  const { write, cli } = await setUp(t)
  write({ web: { build: '.', command: 'serve' }, db: { ...app, build: '.' } })
  const said = await cli('deploy --yes')
  t.match(said, '+ shop_web: the image that is built\n')
  t.match(said, `+ shop_db: ${app.image}`)
})

t.test("only a stack that can fail over is warned that an image's VOLUME stays behind", async (t) => {
  const { state, write, cli } = await setUp(t)
  state.imageVolumes = ['/data']
  write({ cache: app })
  t.match(await cli('stack plan'), /does not follow the task/)
  t.notMatch(await cli('compose up -d'), /does not follow the task/)
})

t.test('compose ps lists a service that waits for its restart, and a wait that times out names the crash', async (t) => {
  const { peer, write, cli } = await setUp(t)
  write({ web: { ...app, command: 'crash', restart: 'always' } })
  await cli('compose up -d', 124)
  await eventually('the replica waits for its restart', async () =>
    (await peer.tasks.list()).items.some(({ desired, observed }) => desired === 'ready' && observed === 'ready'),
  )
  t.match(await cli('compose ps'), /shop_web\.1 .*delayed by/)
  for (const round of [1, 2, 3]) t.match(await cli('compose up -d', 124), /NOT_CONVERGED.*bad settings/, `round ${round}`)
})

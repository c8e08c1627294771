/**
 * Tests that deploys, drains and similar commands warn when they have a harmful effect, and only then. The Docker engine and its
 * registry are fakes. The CLI runs in this process, and `pass(ms)` advances virtual time.
 */

import { once } from 'node:events'
import t, { type Test } from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { releaseLevel } from '../../../../lib/base/version.js'
import { inlineDriver, type RuntimeDriver, type ServiceSpec } from '../../../../lib/index.js'
import { setAside } from '../../../../lib/model/traffic/handover.js'
import type { EngineStore } from '../../../../lib/runtime/drivers/engine-store.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { clock, connect, eventually, pass, startPeer } from '../../support.js'

const digestOf = (digit: number) => `sha256:${String(digit).repeat(64)}`
const waiting = { wait: true }

async function setUp(t: Test) {
  const state = { digest: digestOf(1), starts: 0, logged: [] as string[] }
  const inline = inlineDriver({
    functions: {
      serve: async ({ signal }) => {
        state.starts++
        await once(signal, 'abort')
      },
      crash: (): Promise<void> => Promise.reject(new Error('broken')),
    },
  })
  const calls: Partial<EngineStore['calls']> = {
    surveyHost: async () => ({ machines: [], networks: [] }),
    listVolumes: async () => [],
    findImage: async () => ({}),
    askRegistry: async () => ({ type: 'found', digest: state.digest }),
  }
  const docker: RuntimeDriver = {
    ...inline,
    name: 'docker',
    abilities: ['images', 'mounts', 'networks'],
    store: { calls: calls as EngineStore['calls'], connect() {} },
  }
  const logger = { ...silentLogger, warn: (_: object, text: string) => void state.logged.push(text) }
  const peer = await startPeer(t, { name: 'n1', listen: '127.0.0.1:0', drivers: [inline, docker], logger })
  await eventually('the feature level has risen', async () => (await peer.clusterStatus()).level === releaseLevel)
  const env = { SKEIN_CONNECT: await peer.invite('manager') }
  /** Resolves with what the command has printed on stderr. */
  const cli = async (line: string, { code = 0, file = {} as object } = {}): Promise<string> => {
    const cwd = t.testdir({ 'compose.yaml': JSON.stringify(file) })
    const deps = fakeDeps({ cwd, env, clock, connect })
    t.equal(await run(deps, line), code, line, { stderr: deps.err() })
    return deps.err()
  }
  return { peer, state, cli }
}

const inlineSpec = (name: string, more: Partial<ServiceSpec> = {}, task = {}): ServiceSpec => ({
  name,
  task: { driver: 'inline', command: ['serve'], ...task },
  ...more,
})
const stackOf = (services: object, more = {}) => ({ name: 'shop', text: JSON.stringify({ services, ...more }) })
const textsOf = ({ warnings }: { warnings: readonly { why: string }[] }) => warnings.map(({ why }) => why).join('\n')

t.test('ensure warns when it ignores a spec that differs from the running one, or rejects if it was to wait', async (t) => {
  const { peer, state } = await setUp(t)
  // `ensure` creates or updates a service, but ignores a spec that the service has had before.
  const ensure = async (spec: ServiceSpec) => (await peer.services.ensure(spec, waiting)).warnings
  const version = (V: string, replicas = 1) => inlineSpec('web', { mode: { replicas } }, { env: { V } })
  for (const spec of [version('1'), version('1'), version('2'), version('2')]) t.equal(await ensure(spec), undefined)
  const ignored = [/changed nothing: web has had this spec before.*services\.update/]
  const superseded = { code: 'ERR_SKEIN_PRECONDITION', detail: { reason: 'superseded' } }
  await t.rejects(ensure(version('1')), superseded, 'a reverted commit')
  for (const _ of [1, 2]) t.match((await peer.services.ensure(version('1'))).warnings, ignored)
  t.match(await peer.services.wait('web'), [{ service: { spec: version('2') } }])
  t.equal(state.logged.filter((text) => text.includes('services.ensure')).length, 1, 'the log has it once')
  t.equal(await ensure(version('2', 2)), undefined)
  await t.rejects(ensure(version('2', 1)), superseded, 'a reverted count')
  await peer.services.scale('web', 3)
  t.equal(await ensure(version('2', 2)), undefined, "an operator's scale")
  const broken = inlineSpec('web', {}, { command: ['crash'] })
  await t.rejects(ensure(broken), { code: 'ERR_SKEIN_ROLLED_BACK' })
  t.match((await peer.services.ensure(broken)).warnings, ignored, 'a retry after a rollback')
  const tagged = { name: 'db', task: { image: 'registry.test/db:1', command: ['serve'] } }
  t.strictSame([await ensure(tagged), await ensure(tagged)], [undefined, undefined], 'a pinned tag is no difference')
})

t.test('a failed deploy names the services that keep the broken image', async (t) => {
  const { peer, cli } = await setUp(t)
  const deploy = { mode: 'replicated-job', 'x-skein-schedule': '@yearly' }
  const fileOf = (version: number, command: string, reportVersion = version) => ({
    services: {
      app: { image: `registry.test/app@${digestOf(version)}`, command },
      report: { image: `registry.test/app@${digestOf(reportVersion)}`, command: 'serve', deploy },
    },
  })
  const line = 'stack deploy -c compose.yaml shop'
  await cli(line, { file: fileOf(1, 'serve') })
  t.notMatch(await cli(line, { file: fileOf(1, 'crash'), code: 3 }), /keeps the image/, 'the image is the same')
  t.notMatch(await cli(line, { file: fileOf(2, 'crash', 1), code: 3 }), /keeps the image/, 'the job has another image')
  const retained = /shop_report keeps the image with which shop_app failed.*skein stack rollback shop/
  t.match(await cli(line, { file: fileOf(3, 'crash'), code: 3 }), retained)
  t.match(JSON.stringify((await peer.stacks.history('shop')).items), retained, 'the history has the warning')
  await cli('stack rollback shop --yes')
  t.match((await peer.services.get('shop_report')).spec.task.image, digestOf(1))
})

t.test('a deploy warns when a moved tag restarts a service with data', async (t) => {
  const { peer, state, cli } = await setUp(t)
  const web = { image: 'registry.test/web:1', command: 'serve' }
  const file = { services: { web, db: { ...web, image: 'registry.test/db:17', volumes: ['db:/data'] } }, volumes: { db: {} } }
  const stack = { name: 'shop', text: JSON.stringify(file) }
  t.notMatch(textsOf(await peer.stacks.deploy(stack)), /has moved/)
  state.digest = digestOf(2)
  t.notMatch(await cli('stack deploy -c compose.yaml shop --pull missing', { file }), /has moved/)
  t.match((await peer.services.get('shop_db')).spec.task.image, digestOf(1))
  t.notMatch(await cli('stack plan -c compose.yaml shop --pull always', { file }), /has moved/)
  const warnings = textsOf(await peer.stacks.deploy(stack))
  t.match(warnings, /shop_db has data.*registry.test\/db:17 has moved.*--pull missing/)
  t.notMatch(warnings, /shop_web/)
  t.notMatch(textsOf(await peer.stacks.rollback('shop')), /has moved/)
})

t.test('a start-first update that must stop the only task first is refused', async (t) => {
  const { peer } = await setUp(t)
  const all = ((await peer.nodes.get('n1')).description?.resources.cpuNanos ?? 0) / 1e9
  // Version `V` of a service that reserves this share of the only node's CPUs.
  const shopOf = (V: number, share: number, more = {}) => {
    const resources = { reservations: { cpus: String(all * share) } }
    const deploy = { resources, update_config: { order: 'start-first' }, ...more }
    return stackOf({ web: { 'x-skein-driver': 'inline', command: 'serve', environment: { V }, deploy } })
  }
  const down = /shop_web is down during this update.*minRunning/
  await peer.stacks.deploy(shopOf(1, 0.25))
  t.notMatch(textsOf(await peer.stacks.deploy(shopOf(2, 0.75))), down, 'both tasks fit')
  const refusal = { code: 'ERR_SKEIN_PRECONDITION', detail: { reason: 'no-capacity', name: 'shop_web' } }
  await t.rejects(peer.stacks.deploy(shopOf(3, 0.75)), refusal)
  await t.rejects(
    peer.services.update('shop_web', (spec) => ({ ...spec, task: { ...spec.task, env: { V: '3' } } })),
    refusal,
  )
  t.equal((await peer.services.get('shop_web')).spec.task.env?.V, '2')
  await peer.stacks.rollback('shop')
  await peer.stacks.deploy(shopOf(2, 0.75))
  t.notMatch(textsOf(await peer.stacks.plan(shopOf(5, 0.75, { 'x-skein-min-running': 1 }))), down, 'the update waits')
  t.notMatch(textsOf(await peer.stacks.plan(shopOf(5, 0.75, { update_config: { order: 'stop-first' } }))), down)
})

t.test('a forced drain names the tasks that cannot move, also with --detach', async (t) => {
  const { peer, cli } = await setUp(t)
  const task = { image: `registry.test/db@${digestOf(1)}`, command: ['serve'] }
  const mounts = [{ type: 'volume', source: 'db', target: '/data' } as const]
  await peer.services.create({ name: 'db', task: { ...task, mounts } }, waiting)
  await peer.services.create(inlineSpec('pinned', { placement: { constraints: ['node.name==n1'] } }), waiting)
  await peer.services.create(inlineSpec('web'), waiting)
  const drivers = [inlineDriver({ functions: { serve: async ({ signal }) => void (await once(signal, 'abort')) } })]
  await startPeer(t, { name: 'n2', join: await peer.invite('worker'), drivers })
  await eventually('n2 is ready', async () => (await peer.nodes.get('n2')).state === 'ready')
  const output = await cli('node drain n1 --detach --force')
  t.match(output, /warning: the drain stops a task of db that no other node can run: .*--move-volumes/)
  t.match(output, /warning: the drain stops a task of pinned (?!.*--move-volumes).*skein node activate n1/)
  t.notMatch(output, /web/)
})

t.test('stack rm says that it forgets Compose mode', async (t) => {
  const { peer } = await setUp(t)
  const stack = stackOf({ web: { image: `registry.test/web@${digestOf(1)}`, command: 'serve' } })
  await peer.stacks.deploy(stack)
  t.equal((await peer.stacks.remove('shop')).warnings, undefined)
  await peer.stacks.deploy(stack, { mode: 'compose' })
  t.equal((await peer.stacks.remove('shop', { volumes: true })).warnings, undefined, 'a removal with its data is final')
  await peer.stacks.deploy(stack, { mode: 'compose' })
  t.equal((await peer.stacks.remove('shop', { keepHistory: true })).warnings, undefined)
  t.match((await peer.stacks.remove('shop')).warnings, [/shop ran in Compose mode.*--mode compose/])
})

t.test('job run interrupts a run only with --force', async (t) => {
  const { peer, state, cli } = await setUp(t)
  await peer.services.create(inlineSpec('report', { mode: { job: {}, schedule: { cron: '@yearly' } } }))
  t.equal(await cli('job run report --detach --if-idle'), '')
  await eventually('the run has started', async () => state.starts === 1)
  t.match(await cli('job run report --detach'), /continues; no new run was started/)
  await pass(5_000)
  t.equal(state.starts, 1)
  t.match(await cli('job run report --detach --force'), /warning: the run of report that started at .* is stopped/)
  await eventually('the job starts over', async () => state.starts === 2)
})

t.test('of two simultaneous runs, the second joins the first', async (t) => {
  const { peer, state, cli } = await setUp(t)
  const { specVersion } = await peer.services.create(inlineSpec('report', { mode: { job: {}, schedule: { cron: '@yearly' } } }))
  const printed = await Promise.all([1, 2].map(() => cli('job run report --detach')))
  t.match(printed.sort(), [/^$/, /continues; no new run was started/])
  await pass(5_000)
  t.strictSame([state.starts, (await peer.services.get('report')).specVersion], [1, specVersion + 1])
})

t.test('a deploy that ends at a manual canary names it in its error, and a paused one does not', async (t) => {
  const { peer } = await setUp(t)
  const deploy = { replicas: 2, update_config: { failure_action: 'pause', 'x-skein-canary': { promote: 'manual' } } }
  const textOf = (command: string) => JSON.stringify({ services: { web: { 'x-skein-driver': 'inline', command, deploy } } })
  await peer.stacks.deploy({ name: 'shop', text: textOf('serve 1') })
  const waits = { code: 'ERR_SKEIN_UPDATE_PAUSED', detail: { canaryOf: 'shop_web' } }
  await t.rejects(peer.stacks.deploy({ name: 'shop', text: textOf('serve 2') }), waits)
  await t.rejects(peer.stacks.deploy({ name: 'shop', text: textOf('serve 2') }), waits, 'also if it is repeated')
  await t.rejects(peer.stacks.follow('shop'), waits)
  const errorOf = async (command: string) => {
    const env = { SKEIN_CONNECT: await peer.invite('manager') }
    const deps = fakeDeps({ cwd: t.testdir({ 'compose.yaml': textOf(command) }), env, clock, connect })
    t.equal(await run(deps, 'stack deploy -c compose.yaml shop --format json'), 4)
    return JSON.parse(deps.out()).error
  }
  t.equal((await errorOf('serve 3')).canaryOf, 'shop_web')
  t.equal((await errorOf('crash')).canaryOf, undefined)
})

t.test('a new namespace blocks the cloud metadata service, unless a flag allows it', async (t) => {
  const { peer, cli } = await setUp(t)
  t.equal(await cli('namespace create a'), '')
  t.equal((await cli('namespace create b --block-metadata')) + (await cli('namespace create c --no-block-metadata')), '')
  await cli('namespace update b --weight 2')
  const { items } = await peer.namespaces.list()
  t.strictSame(
    items.map(({ blockMetadata }) => blockMetadata),
    [true, true, false, undefined],
  )
})

t.test('the first upload of code names its .env file', async (t) => {
  const { peer } = await setUp(t)
  const planOf = async (files: Record<string, string>) => {
    const stack = stackOf({ api: { command: 'node server.mjs', 'x-skein-files': './api' } })
    return textsOf(await peer.stacks.plan({ ...stack, files: { 'api/server.mjs': '', ...files } }))
  }
  t.match(await planOf({ 'api/.env': 'A=1' }), /shop_api: .* is uploaded with its \.env file.*\.skeinignore/)
  t.notMatch(await planOf({ 'api/.env': 'A=1', 'api/.skeinignore': '.env' }), /\.env/)
  t.notMatch(await planOf({ 'api/node_modules/a/.env': '' }), /\.env/)
})

t.test('a service that a takeover has left stopped is a problem until the next deploy', async (t) => {
  const { peer } = await setUp(t)
  const stack = stackOf({ db: { 'x-skein-driver': 'inline', command: 'serve' } })
  const titles = async () => (await peer.problems()).items.map(({ title }) => title)
  await peer.stacks.deploy(stack)
  await peer.services.scale('shop_db', 0)
  await pass(90_000)
  t.strictSame(await titles(), [], "an operator's scale")
  await peer.services.scale('shop_db', 1)
  // `setAside` scales the service to zero and marks it, as a deploy does while another service takes over from it.
  await peer.services.update('shop_db', setAside)
  await pass(90_000)
  t.strictSame(await titles(), ['shop_db stays stopped after an interrupted deploy'])
  await peer.stacks.deploy(stack)
  await eventually('the problem ends', async () => (await titles()).length === 0)
})

/**
 * Tests, in virtual time, that rollbacks and restores follow what a release (one deploy of a stack) has recorded.
 * `model-check/releases` searches the combinations of these cases.
 */
import { once } from 'node:events'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { minimumLevel, releaseLevel } from '../../../../lib/base/version.js'
import { inlineDriver, makeFoundingToken, type Peer, restoreBackup, writeBackup } from '../../../../lib/index.js'
import { holdLabel } from '../../../../lib/model/level.js'
import { FileHost } from '../../file-hosts.js'
import { inline, job, releaseOutcomesOf } from '../../migrating-shop.js'
import { eventually, freePorts, freshDir, pass, startPeer } from '../../support.js'

const passphrase = 'correct horse'
const oneOffs = {
  job,
  'service that never restarts': { restart_policy: { condition: 'none' } },
  'service that restarts on failure': { restart_policy: { condition: 'on-failure' } },
}
const web = (version: number, more = {}) => inline(`serve ${version}`, more)
const migrating = (version: number, command = 'work') => web(version, { 'x-skein-pre-deploy': [command, `migration${version}`] })

/** `ran` lists the first argument of each `work` that has started, and `serving` that of each running `serve`. */
function app() {
  const [ran, serving] = [[] as string[], new Set<string>()]
  type Context = { readonly args: readonly string[]; readonly signal: AbortSignal }
  const functions = {
    work: async ({ args: [name = ''] }: Context) => void ran.push(name),
    fail: () => Promise.reject(new Error('failed')),
    async serve({ args: [version = ''], signal }: Context) {
      serving.add(version)
      await once(signal, 'abort')
      serving.delete(version)
    },
  }
  return { ran, serving, drivers: () => [inlineDriver({ functions })] }
}

function deployerOf({ stacks }: Peer) {
  return (services: object, o = {}, more = {}) =>
    stacks.deploy({ name: 'shop', text: JSON.stringify({ services, ...more }) }, { prune: true, ...o })
}

async function start(t: Test) {
  const { drivers, ...seen } = app()
  const peer = await startPeer(t, { drivers: drivers() })
  return { peer, drivers, deploy: deployerOf(peer), ...seen }
}

for (const [kind, settings] of Object.entries(oneOffs))
  t.test(`neither a rollback nor a restore reruns a finished ${kind}`, async (t) => {
    const { peer, deploy, drivers, ran, serving } = await start(t)
    const depends_on = { seed: { condition: 'service_completed_successfully' } }
    await deploy({ seed: inline('work seed', { deploy: settings }), web: web(1, { depends_on }) })
    await deploy({ web: web(2) })
    const skipped = { warnings: [{ why: /^shop_seed does not run again.*service restart shop_seed/ }] }
    t.match(await peer.stacks.planRollback('shop'), skipped)
    t.match(await peer.stacks.rollback('shop'), { ...skipped, converged: true })
    t.strictSame([ran, [...serving], await releaseOutcomesOf(peer)], [['seed'], ['1'], Array(3).fill('succeeded')])
    await peer.services.restart('shop_seed', { wait: true })
    const file = join(freshDir(t), 'backup')
    await writeBackup(file, peer.backup({ passphrase }))
    await peer.stop()
    const { dir, warnings } = await restoreBackup(file, { dir: freshDir(t), passphrase })
    t.match(warnings, [/do not run again: shop_seed/])
    const restored = await startPeer(t, { dir, drivers: drivers() })
    await eventually('the site is back', async () => serving.has('1'))
    await pass(10_000)
    t.strictSame([ran, (await restored.problems()).items], [['seed', 'seed'], []])
  })

for (const revival of ['restart', 'scale'])
  t.test(`a rollback starts a worker that has exited with 0, and runs again after a ${revival}`, async (t) => {
    let runs = 0
    const worker = async ({ signal }: { readonly signal: AbortSignal }) => void (runs++ > 0 && (await once(signal, 'abort')))
    const peer = await startPeer(t, { drivers: [inlineDriver({ functions: { worker } })] })
    const deploy = oneOffs['service that restarts on failure']
    const version = (V: number) => ({ worker: inline('worker', { environment: { V }, deploy }) })
    await deployerOf(peer)(version(1))
    await pass(10_000)
    t.match(await peer.services.get('shop_worker'), { completed: 1 })
    if (revival === 'restart') await peer.services.restart('shop_worker', { wait: true })
    else for (const replicas of [0, 1]) await peer.services.scale('shop_worker', replicas, { wait: true })
    await deployerOf(peer)(version(2))
    await peer.stacks.rollback('shop')
    t.match(await peer.services.get('shop_worker'), { running: 1, spec: { task: { env: { V: '1' } } } })
  })

for (const of of ['stack', 'service'])
  t.test(`in Compose mode, the rollback of a ${of} starts a server that has exited with 0`, async (t) => {
    let runs = 0
    const db = async ({ signal }: { readonly signal: AbortSignal }) => void (runs++ > 0 && (await once(signal, 'abort')))
    const peer = await startPeer(t, { drivers: [inlineDriver({ functions: { db } })] })
    for (const V of [1, 2]) {
      await deployerOf(peer)({ db: inline('db', { environment: { V } }) }, { mode: 'compose' })
      await pass(10_000)
    }
    await (of === 'stack' ? peer.stacks.rollback('shop') : peer.services.rollback('shop_db', { wait: true }))
    t.match(await peer.services.get('shop_db'), { running: 1, spec: { task: { env: { V: '1' } } } })
  })

t.test('a first release whose service keeps exiting with 0 never succeeds', async (t) => {
  const { peer, deploy } = await start(t)
  await t.rejects(deploy({ web: inline('work web') }, { deadlineMs: 60_000 }))
  await deploy({ web: web(2) })
  t.strictSame(await releaseOutcomesOf(peer), ['superseded', 'succeeded'])
  await t.rejects(peer.stacks.rollback('shop'), { code: 'ERR_SKEIN_PRECONDITION' })
})

t.test('a failure stays one after a scale to zero, and a rollback without a good target lists the releases', async (t) => {
  const { peer, deploy, serving } = await start(t)
  await deploy({ web: migrating(1, 'fail') }, { wait: false })
  await pass(5_000)
  await peer.services.scale('shop_web', 0)
  await deploy({ web: { ...migrating(2), deploy: { replicas: 1 } } })
  await t.rejects(peer.stacks.rollback('shop'), { code: 'ERR_SKEIN_PRECONDITION', message: /1 \(failed\), 2 \(succeeded\)/ })
  await t.rejects(peer.services.rollback('shop_web', { to: 1, wait: true }), 'its migration runs first, and fails again')
  t.strictSame([await releaseOutcomesOf(peer), serving.has('1')], [['failed', 'succeeded'], false])
})

t.test('a rollback keeps its target, and passes over a version whose service was rolled back', async (t) => {
  const { peer, deploy, ran, serving } = await start(t)
  for (const version of [1, 2]) await deploy({ web: migrating(version) })
  await peer.services.rollback('shop_web', { wait: true })
  await deploy({ web: migrating(3) })
  for (const _attempt of [1, 2, 3]) {
    await peer.stacks.rollback('shop')
    t.strictSame([...serving], ['1'])
  }
  await peer.stacks.rollback('shop', { to: 3 })
  t.strictSame([[...serving], ran], [['3'], ['migration1', 'migration2', 'migration3']])
})

t.test(
  'a scheduled job stays old if its dependency fails, and the last good files then end the history in success',
  async (t) => {
    const { peer, deploy, ran } = await start(t)
    const report = (version: number) =>
      inline(`work report${version}`, { depends_on: ['web'], deploy: { ...job, 'x-skein-schedule': '*/20 * * * * *' } })
    await deploy({ web: migrating(1), report: report(1) })
    for (const wait of [true, false]) {
      await t.rejects(deploy({ web: migrating(2, 'fail'), report: report(2) }, { wait }).then(() => peer.stacks.follow('shop')))
      await pass(25_000)
      t.strictSame([ran.at(-1), ran.includes('report2')], ['report1', false])
    }
    await deploy({ web: migrating(1), report: report(1) })
    t.strictSame(await releaseOutcomesOf(peer), ['succeeded', 'failed', 'failed', 'succeeded'])
    await deploy({ web: migrating(3), report: report(3) })
    await eventually('the job follows a version that works', async () => ran.at(-1) === 'report3')
  },
)

const failures = { 'pre-deploy command fails': migrating(2, 'fail'), 'task crashes': { ...migrating(2), ...inline('fail') } }
for (const [failure, broken] of Object.entries(failures))
  t.test(`a scheduled job returns with a dependency whose ${failure} after a scale from zero`, async (t) => {
    const { peer, deploy, ran } = await start(t)
    const report = (version: number) =>
      inline(`work report${version}`, { depends_on: ['web'], deploy: { ...job, 'x-skein-schedule': '*/20 * * * * *' } })
    await deploy({ web: migrating(1), report: report(1) })
    await deploy({ web: { ...broken, deploy: { replicas: 0 } }, report: report(2) })
    await t.rejects(peer.services.scale('shop_web', 1, { wait: true }))
    const since = ran.length
    await eventually('the job runs again', async () => ran.slice(since).includes('report1'))
    t.notOk(ran.includes('report2'))
  })

t.test('the fix for a crashing service has one version number', async (t) => {
  const { peer, deploy } = await start(t)
  await t.rejects(deploy({ web: inline('fail') }))
  await deploy({ web: web(1) })
  const { specVersion, rollout } = await peer.services.get('shop_web')
  const running = (await peer.tasks.list()).items.find(({ observed }) => observed === 'running')
  t.strictSame([specVersion, rollout?.specVersion, running?.specVersion], [2, 2, 2])
})

t.test("after a retry, a rollout's events have the version number of its new tasks and its history", async (t) => {
  const { peer, deploy } = await start(t)
  await deploy({ web: web(1) })
  const failing = { web: inline('fail', { deploy: { update_config: { failure_action: 'pause' } } }) }
  await t.rejects(deploy(failing))
  await t.rejects(deploy(failing))
  await eventually('a task has the next number', async () =>
    (await peer.tasks.list()).items.some((each) => each.specVersion === 3),
  )
  await peer.services.rollback('shop_web', { wait: true })
  const failed = (await peer.services.versions('shop_web')).find(({ verdict }) => verdict === 'failed')
  const events = (await Array.fromAsync(peer.events())).filter(({ kind }) => kind === 'rollout')
  const numbers = events.map(({ action, detail }) => `${action} ${/^version (\d+)/.exec(detail)?.[1]}`)
  t.equal(failed?.specVersion, 3)
  t.strictSame(numbers.sort(), ['paused 2', 'paused 3', 'rolled-back 3', 'rolling-back 3', 'updating 2', 'updating 3'])
})

t.test('a history from the minimum level keeps its finished work and its rollbacks', async (t) => {
  const { ran, serving, drivers } = app()
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const options = {
    join: `skein://${makeFoundingToken()}@${addresses.join()}`,
    expect: 3,
    labels: { [holdLabel]: `${minimumLevel}` },
  }
  const [peer] = (await Promise.all(addresses.map((listen) => startPeer(t, { ...options, listen, drivers: drivers() })))) as [
    Peer,
  ]
  const reaches = (level: number) => eventually(`level ${level}`, async () => (await peer.clusterStatus()).level === level)
  await reaches(minimumLevel)
  const deploy = (version: number) =>
    deployerOf(peer)({
      web: migrating(version),
      seed: inline(`work seed${version}`, { deploy: job }),
      worker: inline(`serve worker${version}`, { deploy: oneOffs['service that never restarts'] }),
    })
  for (const version of [1, 2]) await deploy(version)
  await peer.stacks.rollback('shop')
  t.strictSame([...serving].sort(), ['1', 'worker1'])
  t.match(await peer.stacks.planRollback('shop'), { rollbackTo: 1 })
  await peer.level.release()
  await reaches(releaseLevel)
  t.match(await peer.stacks.rollback('shop'), { rollbackTo: 1 })
  await peer.stacks.rollback('shop', { to: 2 })
  t.strictSame([...serving].sort(), ['2', 'worker2'])
  t.strictSame(ran.toSorted(), ['migration1', 'migration2', 'seed1', 'seed2'])
})

t.test('work is finished only while its data exists', async (t) => {
  const { ran, serving, drivers } = app()
  const host = new FileHost(t)
  const peer = await startPeer(t, { name: 'h1', drivers: [...drivers(), host.driver()] })
  const db = { image: `registry.test/db@sha256:${'0'.repeat(64)}`, command: 'serve', volumes: ['data:/data'] }
  const deploy = (version: number) =>
    deployerOf(peer)(
      {
        db,
        migrate: inline(`work migration${version}`, { deploy: job, depends_on: ['db'] }),
        web: web(version, { depends_on: { migrate: { condition: 'service_completed_successfully' } } }),
      },
      {},
      { volumes: { data: {} } },
    )
  for (const version of [1, 2]) await deploy(version)
  const file = join(freshDir(t), 'backup')
  await writeBackup(file, peer.backup({ passphrase }))
  await peer.stacks.remove('shop', { keepHistory: true, volumes: true })
  await peer.networks.create({ name: 'shop_default' })
  await peer.stacks.rollback('shop')
  t.strictSame(ran.splice(0), ['migration1', 'migration2', 'migration1'])
  await peer.stop()

  const { dir } = await restoreBackup(file, { dir: freshDir(t), name: 'h2', passphrase })
  const restored = await startPeer(t, { dir, drivers: [...drivers(), new FileHost(t).driver()] })
  await pass(5_000)
  await restored.volumes.bind('shop_data', 'h2', { empty: true })
  await pass(20_000)
  t.strictSame([ran, [...serving]], [[], []])
  t.match(await restored.services.get('shop_web'), { why: /service restart shop_migrate.*only start the stack/ })
  await restored.services.restart('shop_migrate')
  await restored.stacks.start('shop')
  t.strictSame([ran, [...serving]], [['migration2'], ['2']])
  await restored.stop()

  // Here the data comes back, so a later loss has nothing to do with the restore.
  const again = await restoreBackup(file, { dir: freshDir(t), name: 'h1', passphrase })
  const whole = await startPeer(t, { dir: again.dir, drivers: [...drivers(), host.driver()] })
  await pass(20_000)
  t.strictSame([...serving], ['2'])
  await whole.services.stop('shop_db')
  await whole.volumes.bind('shop_data', 'h1', { empty: true })
  await pass(20_000)
  t.equal((await whole.services.get('shop_web')).stopped, undefined)
})

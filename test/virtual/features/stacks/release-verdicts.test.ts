/**
 * Tests, in virtual time, that a release (one deploy of a stack) is judged by its submitted specs, and concerns only the services
 * that it writes. `model-check/releases` searches the combinations of these cases.
 *
 * `startShop(t, ms)` provides a stack with a migration, which takes `ms` in version 2 and fails for the versions in `broken`. The
 * arguments of `deploy` are the version, the migration's `deploy:` settings, call options and extra services.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { minimumLevel, releaseLevel } from '../../../../lib/base/version.js'
import { releaseRow } from '../../../../lib/features/web/dashboard/detail-rows.js'
import type { Peer } from '../../../../lib/index.js'
import { holdLabel } from '../../../../lib/model/level.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { depends_on, inline, job, releaseOutcomesOf, resultCodeOf, Shop, shopOf, startShop } from '../../migrating-shop.js'
import { clock, connect, eventually, freePorts, freshDir, newToken, pass, startPeer } from '../../support.js'

const migrationMs = 10_000
const old = { old: inline('serve1') }

function abortedAfter(ms: number): AbortSignal {
  const stop = new AbortController()
  void pass(ms).then(() => stop.abort())
  return stop.signal
}

for (const [ending, options] of [
  ['a timeout', () => ({ deadlineMs: 3_000 })],
  ['Ctrl-C', () => ({ signal: abortedAfter(3_000) })],
] as const)
  t.test(`a release that works after ${ending} is the target of the next rollback, although its prune was skipped`, async (t) => {
    const { peer, deploy, broken } = await startShop(t, migrationMs)
    await deploy(1, job, {}, old)
    await t.rejects(deploy(2, job, { prune: true, ...options() }))
    await t.rejects(deploy(1, job, { services: ['old'] }, { old: inline('serve3') }), /release 2/, 'it is still under way')
    await pass(60_000)
    t.ok(await peer.services.get('shop_old'))
    broken.add(3)
    await t.rejects(deploy(3))
    t.strictSame(await releaseOutcomesOf(peer), ['succeeded', 'succeeded', 'failed'])
    t.match(await peer.stacks.planRollback('shop'), { rollbackTo: 2 })
  })

for (const [name, disturb] of Object.entries<(peer: Peer) => Promise<unknown>>({
  'a restart of an unchanged service': ({ services }) => services.restart('shop_db'),
  'an update of an unchanged service': ({ services }) =>
    services.update('shop_db', (spec) => ({ ...spec, task: { ...spec.task, env: { A: '1' } } })),
  'a stop of an unchanged service': ({ services }) => services.stop('shop_db'),
  'a stop of a service that it prunes': ({ services }) => services.stop('shop_old'),
}))
  t.test(`a release succeeds despite ${name}`, async (t) => {
    const { peer, deploy, serving } = await startShop(t, migrationMs)
    const db = { db: inline('serve3') }
    await deploy(1, job, {}, { ...db, ...old })
    const second = resultCodeOf(deploy(2, job, { prune: true }, db))
    await pass(2_000)
    await disturb(peer)
    t.strictSame([await second, await releaseOutcomesOf(peer), serving.has(2)], ['succeeds', ['succeeded', 'succeeded'], true])
  })

for (const [name, disturb] of Object.entries<(peer: Peer) => Promise<unknown>>({
  'a restart of its finished migration': ({ services }) => services.restart('shop_migrate'),
  'a stop of its finished migration': ({ services }) => services.stop('shop_migrate'),
  'a stop of a new service that has worked': ({ services }) => services.stop('shop_db'),
}))
  t.test(`the call and the history agree after ${name}`, async (t) => {
    const { peer, deploy, serving } = await startShop(t, migrationMs)
    await deploy(1, job, {}, old)
    const second = resultCodeOf(deploy(2, job, { prune: true }, { db: inline('serve3') }))
    await eventually('the second version is on trial', async () => serving.has(2))
    await disturb(peer)
    t.strictSame([await second, await releaseOutcomesOf(peer)], ['succeeds', ['succeeded', 'succeeded']])
  })

t.test('a release does not fail for a later update of a service that it has seen to work', async (t) => {
  const { peer, deploy, serving } = await startShop(t, 60_000)
  await deploy(1, job, {}, old)
  const second = resultCodeOf(deploy(2, job, {}, { old: inline('serve3') }))
  await pass(30_000)
  await peer.services.update('shop_old', (spec) => ({ ...spec, task: { ...spec.task, env: { A: '1' } } }))
  t.strictSame([await second, await releaseOutcomesOf(peer), serving.has(2)], ['succeeds', ['succeeded', 'succeeded'], true])
})

t.test('a deploy of one service is a target for a rollback once the others have come up', async (t) => {
  const { peer, deploy } = await startShop(t, migrationMs)
  await deploy(1, job, {}, old)
  await deploy(2, job, { wait: false }, { ...old, report: undefined })
  await deploy(2, job, { services: ['old'] }, { old: inline('serve3') })
  await pass(60_000)
  await deploy(3)
  t.match(await peer.stacks.planRollback('shop'), { rollbackTo: 3 })
})

t.test("an operator's update does not wait for the migration of a release, and says so", async (t) => {
  const { peer, deploy, serving, log } = await startShop(t, 600_000)
  await deploy(1)
  await resultCodeOf(deploy(2, job, { deadlineMs: 2_000 }))
  const warnings: string[] = []
  const o = { wait: true, onWarning: (text: string) => void warnings.push(text) }
  await peer.services.update('shop_web', (spec) => ({ ...spec, task: { ...spec.task, command: ['serve3'] } }), o)
  t.strictSame([[...serving], log], [[3], ['1 done']])
  t.match(warnings, [/without waiting for the migration shop_migrate/])
})

for (const isRestarted of [false, true])
  t.test(
    `an indirect dependent of a detached deploy waits for a migration${isRestarted ? ' that is restarted' : ''}`,
    async (t) => {
      const { peer, deploy, serving, log } = await startShop(t, migrationMs)
      const more = (version: number) => ({
        api: inline('serve3', { depends_on }),
        web: inline(`serve${version}`, { depends_on: ['api'] }),
      })
      await deploy(1, job, {}, more(1))
      await deploy(2, job, { wait: false }, more(2))
      await pass(2_000)
      if (isRestarted) await peer.services.restart('shop_migrate')
      await eventually('the second version serves', async () => serving.has(2))
      t.ok(log.includes('2 done'))
    },
  )

for (const settings of [job, { ...job, 'x-skein-skip-on-rollback': true }])
  t.test(
    `a rollback to a release whose migration failed does not start its held version: ${Object.keys(settings)}`,
    async (t) => {
      const { peer, deploy, broken, serving } = await startShop(t)
      await deploy(1, settings)
      broken.add(2)
      await t.rejects(deploy(2, settings))
      await peer.stacks.rollback('shop')
      await t.rejects(peer.stacks.rollback('shop', { to: 2 }))
      await pass(120_000)
      t.strictSame([...serving], [1])
    },
  )

t.test('a failed migration holds back no indirect dependent that its release did not change', async (t) => {
  const { peer, deploy, broken } = await startShop(t)
  const more = { api: inline('serve3', { depends_on }), idle: inline('serve1', { depends_on: ['api'], deploy: { replicas: 0 } }) }
  await deploy(1, job, {}, more)
  broken.add(2)
  await t.rejects(deploy(2, job, {}, more))
  const tool = { name: 'tool', dependsOn: ['shop_api'], task: { driver: 'inline', command: ['serve1'] } }
  t.match(await peer.services.create(tool, { wait: true }), { running: 1 })
  t.match(await peer.services.scale('shop_idle', 1, { wait: true }), { running: 1 })
})

t.test("after a failed release, an update waits for the operator's own migration", async (t) => {
  const { peer, deploy, broken, serving } = await startShop(t, 100_000)
  await deploy(1)
  broken.add(3)
  await t.rejects(deploy(3))
  for (const [name, command] of Object.entries({ shop_migrate: 'migrate2', shop_web: 'serve2' }))
    await peer.services.update(name, (spec) => ({ ...spec, task: { ...spec.task, command: [command] } }))
  await pass(20_000)
  t.strictSame([...serving], [1])
})

t.test('a running retry of a migration is progress, however long it takes', async (t) => {
  const { deploy, broken } = await startShop(t, 100_000)
  const retried = { ...job, restart_policy: { condition: 'on-failure', max_attempts: 0 } }
  await deploy(1, retried)
  broken.add(2)
  const second = resultCodeOf(deploy(2, retried, { deadlineMs: 600_000 }))
  await pass(150_000)
  broken.clear()
  t.equal(await second, 'succeeds')
})

t.test('a release with the untried version of a stopped service is not a target for a rollback', async (t) => {
  const { peer, deploy } = await startShop(t)
  const nowhere = { web: inline('serve2', { deploy: { placement: { constraints: ['node.name==absent'] } } }) }
  await deploy(1, job, {}, old)
  await deploy(1, job, { wait: false }, { ...nowhere, ...old })
  await peer.stacks.stop('shop', { services: ['web'] })
  await deploy(1, job, { prune: true }, nowhere)
  t.equal((await releaseOutcomesOf(peer)).at(-1), 'succeeded', 'the history agrees with the call')
  await deploy(3, job, { start: true })
  t.match(await peer.stacks.planRollback('shop'), { rollbackTo: 1 })
})

t.test('a stop says that it interrupts the pre-deploy task of an earlier version', async (t) => {
  const { peer, deploy, log } = await startShop(t, 600_000)
  for (const version of [1, 2, 3]) {
    const web = inline(`serve${version}`, { 'x-skein-pre-deploy': [`migrate${version}`] })
    await deploy(version, job, { wait: version === 1 }, { migrate: undefined, report: undefined, web })
    await pass(2_000)
  }
  const warnings: string[] = []
  await peer.stacks.stop('shop', { onWarning: (text) => void warnings.push(text) })
  t.match(warnings, { length: 1, 0: /interrupted the pre-deploy task of an earlier version of shop_web/ })
  await eventually('the task ends', async () => log.includes('2 killed'))
})

t.test('a deploy and a rollback record a message, and a long one is refused before anything is written', async (t) => {
  const { peer, deploy } = await startShop(t)
  await t.rejects(deploy(1, job, { message: 'x'.repeat(501) }), { code: 'ERR_SKEIN_INVALID_OPTION', message: /at most 500/ })
  t.strictSame((await peer.services.list()).items, [])
  await deploy(1, job, { message: '<b>4f2a9c1</b> Fix the cart' })
  await deploy(1, job, {}, old)
  await peer.stacks.rollback('shop', { message: 'undo' })
  t.strictSame(
    (await peer.stacks.history('shop')).items.map(({ message }) => message),
    ['undo', undefined, '<b>4f2a9c1</b> Fix the cart'],
  )
})

t.test('the command line takes a message, and the history and the dashboard show it as text', async (t) => {
  const peer = await startPeer(t, { listen: '127.0.0.1:0', drivers: [new Shop().driver()] })
  const [cwd, env] = [freshDir(t), { SKEIN_CONNECT: await peer.invite('manager') }]
  const skein = async (line: string) => {
    const deps = fakeDeps({ cwd, env, clock, connect })
    return { code: await run(deps, line), output: deps.out() + deps.err() }
  }
  writeFileSync(join(cwd, 'compose.yaml'), shopOf(1).text)
  t.match(await skein('stack deploy -c compose.yaml shop --message 4f2a9c1\u001b[2J'), { code: 0 })
  const { output } = await skein('stack history shop')
  t.match(output, /MESSAGE.*4f2a9c1/s)
  t.notMatch(output, '\u001b[2J')
  t.match((await peer.stacks.history('shop')).items.map(releaseRow), [{ note: /^4f2a9c1/ }])
})

t.test('a release that began at the minimum level finishes at the next level', async (t) => {
  const shop = new Shop(60_000)
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const options = {
    join: `skein://${newToken()}@${addresses.join()}`,
    expect: 3,
    labels: { [holdLabel]: `${minimumLevel}` },
  }
  const peers = await Promise.all(addresses.map((listen) => startPeer(t, { ...options, listen, drivers: [shop.driver()] })))
  const [peer] = peers as [Peer]
  const reaches = (level: number) => eventually(`level ${level}`, async () => (await peer.clusterStatus()).level === level)
  await reaches(minimumLevel)
  await peer.stacks.deploy(shopOf(1, job, old))
  const second = peer.stacks.deploy(shopOf(2), { prune: true })
  await pass(2_000)
  await peer.level.release()
  await reaches(releaseLevel)
  t.strictSame(shop.log, ['1 done'], 'the migration still runs')
  t.match(await second, { converged: true, removed: ['shop_old'] })
  shop.broken.add(3)
  await t.rejects(peer.stacks.deploy(shopOf(3)))
  t.match(await peer.stacks.rollback('shop'), { rollbackTo: 2 })
  t.strictSame([...shop.serving], [2])
})

/**
 * Tests deploys whose database migration takes minutes or hangs, in virtual time (`pass`). `startShop(t, ms)` provides a stack in
 * which `web` and the cron job `report` wait for `migrate`, and version 2's migration takes `ms`.
 *
 * The arguments of `deploy` are the version, the migration's `deploy:` settings, call options and service overrides. `log`
 * records how migrations ended, `serving` holds the running web versions, and a version in `broken` fails its migration.
 */
import t from 'tap'
import { progressOfShutdown } from '../../../../lib/control/client/follow/progress.js'
import type { StackEvent } from '../../../../lib/protocol/contract/stacks.js'
import { depends_on, inline, job, releaseOutcomesOf, resultCodeOf, Shop, shopOf, startShop } from '../../migrating-shop.js'
import { eventually, pass, startCluster } from '../../support.js'

const hourMs = 3_600_000
/**
 * The migration's `deploy:` settings for its two forms: a Swarm job, or a plain service that others wait for. `resultCodeOf`
 * turns a call into its error code or 'succeeds'.
 */
const kinds = Object.entries({ job, 'one-shot service': {} })

for (const [kind, settings] of kinds) {
  t.test(`a later deploy waits for a running ${kind}, however long that takes`, async (t) => {
    for (const wait of [true, false]) {
      const { peer, deploy, log, serving } = await startShop(t, 150_000)
      await deploy(1, settings)
      const second = resultCodeOf(deploy(2, settings, { wait }))
      await pass(1_000)
      const third = resultCodeOf(deploy(3, settings, { wait }))
      await pass(100_000)
      t.match((await peer.services.get('shop_migrate')).why, /waits for its previous run.*skein service restart shop_migrate/)
      t.strictSame([...serving], [1])
      await eventually('the third version serves', async () => serving.has(3))
      t.strictSame(
        [log, await second, await third],
        [['1 done', '2 done', '3 done'], wait ? 'ERR_SKEIN_VERSION_CONFLICT' : 'succeeds', 'succeeds'],
      )
    }
  })

  t.test(`a failed ${kind} leaves the services that await it unchanged, restartable and on schedule`, async (t) => {
    const { peer, deploy, serving, reports, broken } = await startShop(t)
    await deploy(1, settings)
    const before = await Promise.all(['shop_web', 'shop_report'].map((name) => peer.services.get(name)))
    broken.add(2)
    const code = await resultCodeOf(deploy(2, settings))
    t.equal(code, settings === job ? 'ERR_SKEIN_TASKS_EXHAUSTED' : 'ERR_SKEIN_ROLLED_BACK')
    for (const { id, version } of before) t.equal((await peer.services.get(id)).version, version)
    t.strictSame([await resultCodeOf(peer.stacks.follow('shop')), await releaseOutcomesOf(peer)], [code, ['succeeded', 'failed']])
    await peer.services.restart('shop_web', { wait: true })
    reports.length = 0
    await pass(45_000)
    t.strictSame([[...serving], reports.slice(0, 2)], [[1], [1, 1]])
  })

  t.test(`a hung ${kind} is listed with the command that ends it`, async (t) => {
    const { peer, deploy, log, serving } = await startShop(t, hourMs)
    await deploy(1, settings)
    void resultCodeOf(deploy(2, settings))
    await pass(1_000)
    const third = resultCodeOf(deploy(3, settings))
    await pass(90_000)
    const listed = async () => (await peer.problems()).items.filter(({ title }) => title.startsWith('Migration'))
    t.match(await listed(), [{ remedy: /skein service restart shop_migrate/ }])
    await peer.services.restart('shop_migrate')
    t.strictSame([await third, log, [...serving]], ['succeeds', ['1 done', '2 killed', '3 done'], [3]])
    await eventually('the problem clears', async () => (await listed()).length === 0)
  })

  t.test(`a hung ${kind} prevents no rollback, and the rollback does not stop it`, async (t) => {
    for (const wait of [true, false]) {
      const { peer, deploy, log, serving } = await startShop(t, hourMs)
      await deploy(1, settings)
      void resultCodeOf(deploy(2, settings, { wait }))
      await pass(1_000)
      const warnings = [{ why: /shop_migrate does not run again/ }, { why: /shop_migrate has started is left to finish/ }]
      t.match(await peer.stacks.rollback('shop'), { converged: true, warnings })
      t.strictSame([log, [...serving], (await peer.services.get('shop_web')).spec.task.command], [['1 done'], [1], ['serve1']])
    }
  })

  t.test(`a first deploy and a rollback succeed if their ${kind} is restarted as advised`, async (t) => {
    const { peer, deploy } = await startShop(t, 20_000)
    const restartDuring = async (call: Promise<unknown>) => {
      const end = resultCodeOf(call)
      await pass(3_000)
      await peer.services.restart('shop_migrate')
      return [await end, await resultCodeOf(peer.stacks.follow('shop')), (await releaseOutcomesOf(peer)).at(-1)]
    }
    t.strictSame(await restartDuring(deploy(2, settings)), ['succeeds', 'succeeds', 'succeeded'])
    void resultCodeOf(deploy(2, settings, {}, { migrate: inline('migrate2', { deploy: settings, environment: { AGAIN: '1' } }) }))
    await pass(1_000)
    const rollback = peer.stacks.rollback('shop', { wait: false }).then(() => peer.stacks.follow('shop'))
    t.strictSame(await restartDuring(rollback), ['succeeds', 'succeeds', 'succeeded'])
  })

  t.test(`a drain lets a ${kind} finish`, async (t) => {
    const shop = new Shop(90_000)
    const { client, nodes } = await startCluster(t, { managers: 1, workers: 0, options: { drivers: [shop.driver()] } })
    await client.stacks.deploy(shopOf(1, settings))
    await client.stacks.deploy(shopOf(2, settings), { wait: false })
    await pass(1_000)
    await client.nodes.drain(nodes[0]?.name ?? '', { timeoutMs: 5_000, force: true })
    await pass(10_000)
    const { items } = await client.tasks.list({ service: 'shop_migrate' })
    // `isKept` means that the drain lets this task run to its end.
    t.match(progressOfShutdown(items).progress.ending, [{ name: 'shop_migrate.1', isKept: true }])
    await pass(85_000)
    t.strictSame(shop.log, ['1 done', '2 done'])
  })
}

t.test("an explicit deadline fails the waiting deploy, and only a run's own deadline stops it", async (t) => {
  const { peer, deploy, log, serving } = await startShop(t, hourMs)
  const limited = { ...job, 'x-skein-deadline': '2m' }
  await deploy(1)
  void resultCodeOf(deploy(2, limited))
  await pass(1_000)
  const web = inline('serve3', { depends_on, deploy: { update_config: { 'x-skein-progress-deadline': '20s' } } })
  await t.rejects(deploy(3, job, {}, { web }), { code: 'ERR_SKEIN_ROLLED_BACK', message: /no progress for 20 s.*previous run/ })
  t.strictSame([log, [...serving]], [['1 done'], [1]])
  await pass(110_000)
  t.strictSame(log, ['1 done', '2 killed'], 'the migration of the failed deploy does not run')
  t.match((await peer.services.get('shop_migrate')).job?.runs, [{ state: 'failed', why: /cancelled/ }, { state: 'timed-out' }])
  await deploy(3, job, {}, { web })
  t.strictSame([log, [...serving]], [['1 done', '2 killed', '3 done'], [3]])
})

t.test('a migration that finds no node fails the deploy at the deadline', async (t) => {
  const { deploy, serving } = await startShop(t)
  await deploy(1)
  const nowhere = { ...job, placement: { constraints: ['node.labels.missing==1'] } }
  await t.rejects(deploy(2, nowhere), { code: 'ERR_SKEIN_ROLLED_BACK', message: /no progress for 60 s/ })
  t.strictSame([...serving], [1])
})

t.test("a stack's first migration is neither replaced nor pruned while it runs", async (t) => {
  for (const next of ['deploy', 'rollback']) {
    const { peer, deploy, log } = await startShop(t, 90_000)
    await deploy(1, job, {}, { migrate: undefined, report: undefined, web: inline('serve1') })
    void resultCodeOf(deploy(2))
    await pass(1_000)
    const { warnings } = await (next === 'deploy' ? deploy(3) : peer.stacks.rollback('shop'))
    if (next === 'rollback') t.match(warnings, [{ why: /shop_migrate is not removed/ }])
    if (next === 'rollback') await pass(95_000)
    t.equal(log[0], '2 done')
  }
})

t.test('a deploy converges although an operator removes a service that waits for the migration', async (t) => {
  const { peer, deploy } = await startShop(t, 5_000)
  await deploy(1)
  const second = deploy(2)
  await pass(1_000)
  await peer.services.remove('shop_report')
  t.match(await second, { converged: true, warnings: [{ why: /shop_report was removed/ }] })
})

t.test('a deploy that times out during its migration explains what happens next, and reports no service as failed', async (t) => {
  const { peer, deploy, serving } = await startShop(t, 10_000)
  const notes: string[] = []
  const onProgress = (event: StackEvent) => void ('text' in event && notes.push(event.text))
  await deploy(1, job, {}, { old: inline('serve3') })
  await t.rejects(deploy(2, job, { prune: true, deadlineMs: 3_000, onProgress }), { code: 'ERR_SKEIN_NOT_CONVERGED' })
  t.match(notes.at(-1), /goes on, and updates .*shop_web.* when the migration has succeeded; see skein stack follow shop/)
  await eventually('the second version serves', async () => serving.has(2))
  await pass(1_000)
  notes.length = 0
  t.match(await peer.stacks.follow('shop', { onProgress }), { converged: true, warnings: [{ why: /shop_old: not removed/ }] })
  t.notMatch(notes.join(), /waiting for the migration/)
})

t.test("a deploy that waits for an earlier version's pre-deploy task names a command that ends the wait", async (t) => {
  const { peer, deploy, log } = await startShop(t, hourMs)
  const only = (version: number) => {
    const web = inline(`serve${version}`, { 'x-skein-pre-deploy': [`migrate${version}`] })
    return deploy(version, job, {}, { migrate: undefined, report: undefined, web })
  }
  await only(1)
  void resultCodeOf(only(2))
  await pass(1_000)
  const third = resultCodeOf(only(3))
  await pass(1_000)
  t.match((await peer.services.get('shop_web')).why, /an earlier version; .*skein service rm shop_web-pre-deploy/)
  await peer.services.remove('shop_web-pre-deploy')
  t.strictSame([await third, log], ['succeeds', ['1 done', '2 killed', '3 done']])
})

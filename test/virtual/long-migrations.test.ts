/** Migrations that take minutes, or hang. */
import t from 'tap'
import { depends_on, endOf, inline, job, outcomesOf, Shop, shopOf, startShop } from './migrating-shop.js'
import { eventually, pass, startCluster } from './support.js'

const hourMs = 3_600_000
const kinds = Object.entries({ job, 'one-shot service': {} })

for (const [kind, settings] of kinds) {
  t.test(`a later deploy waits for a running ${kind}, however long that takes`, async (t) => {
    for (const wait of [true, false]) {
      const { peer, deploy, log, serving } = await startShop(t, 150_000)
      await deploy(1, settings)
      const second = endOf(deploy(2, settings, { wait }))
      await pass(1_000)
      const third = endOf(deploy(3, settings, { wait }))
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
    const code = await endOf(deploy(2, settings))
    t.equal(code, settings === job ? 'ERR_SKEIN_TASKS_EXHAUSTED' : 'ERR_SKEIN_ROLLED_BACK')
    for (const { id, version } of before) t.equal((await peer.services.get(id)).version, version)
    t.strictSame([await endOf(peer.stacks.follow('shop')), await outcomesOf(peer)], [code, ['succeeded', 'failed']])
    await peer.services.restart('shop_web', { wait: true })
    reports.length = 0
    await pass(45_000)
    t.strictSame([[...serving], reports.slice(0, 2)], [[1], [1, 1]])
  })

  t.test(`a hung ${kind} is listed with the command that ends it`, async (t) => {
    const { peer, deploy, log, serving } = await startShop(t, hourMs)
    await deploy(1, settings)
    void endOf(deploy(2, settings))
    await pass(1_000)
    const third = endOf(deploy(3, settings))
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
      void endOf(deploy(2, settings, { wait }))
      await pass(1_000)
      t.match(await peer.stacks.rollback('shop'), { converged: false, warnings: [{ why: /shop_migrate has not run again yet/ }] })
      t.strictSame([log, [...serving], (await peer.services.get('shop_web')).spec.task.command], [['1 done'], [1], ['serve1']])
    }
  })

  t.test(`a drain lets a ${kind} finish`, async (t) => {
    const shop = new Shop(90_000)
    const { client, places } = await startCluster(t, { managers: 1, workers: 0, options: { drivers: [shop.driver()] } })
    await client.stacks.deploy(shopOf(1, settings))
    await client.stacks.deploy(shopOf(2, settings), { wait: false })
    await pass(1_000)
    await client.nodes.drain(places[0]?.name ?? '', { timeoutMs: 5_000 })
    await pass(95_000)
    t.strictSame(shop.log, ['1 done', '2 done'])
  })
}

t.test("an explicit deadline fails the waiting deploy, and only a run's own deadline stops it", async (t) => {
  const { peer, deploy, log, serving } = await startShop(t, hourMs)
  const limited = { ...job, 'x-skein-deadline': '2m' }
  await deploy(1)
  void endOf(deploy(2, limited))
  await pass(1_000)
  const web = inline('serve3', { depends_on, deploy: { update_config: { 'x-skein-progress-deadline': '20s' } } })
  await t.rejects(deploy(3, job, {}, { web }), { code: 'ERR_SKEIN_ROLLED_BACK', message: /no progress for 20 s.*previous run/ })
  t.strictSame([log, [...serving]], [['1 done'], [1]])
  await pass(110_000)
  t.strictSame(log, ['1 done', '2 killed', '3 done'])
  t.match((await peer.services.get('shop_migrate')).job?.runs, [{ state: 'succeeded' }, { state: 'timed-out' }])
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
    void endOf(deploy(2))
    await pass(1_000)
    const { warnings } = await (next === 'deploy' ? deploy(3) : peer.stacks.rollback('shop'))
    if (next === 'rollback') t.match(warnings, [{ why: /shop_migrate is not removed/ }])
    if (next === 'rollback') await pass(95_000)
    t.equal(log[0], '2 done')
  }
})

/**
 * Tests duties: work that runs in one process at a time, such as singletons and leader callbacks. A "turn" is one period of
 * holding a duty.
 *
 * `SimCluster` runs in virtual time: `run(ms)` advances it, and `settle` advances it until a promise settles. `leadsIn(term)`
 * tells a process that it is the leader.
 */
import t from 'tap'
import type { Turn } from '../../../../lib/index.js'
import { dutiesMax } from '../../../../lib/protocol/store/resources/lease/run-ops.js'
import { SimCluster } from './sim-cluster.js'

t.test('singletons spread to peers that join later, with the fewest moves', async (t) => {
  const cluster = await SimCluster.open()
  const turns: Turn[] = []
  for (const id of ['a', 'b', 'c']) {
    const { app } = cluster.start(id)
    for (let at = 0; at < 6; at++) app.singleton(`duty-${at}`, (turn) => turns.push(turn))
    await cluster.run(3_000)
  }
  t.same(turns.flatMap(({ signal, node }) => (signal.aborted ? [] : [node])).sort(), [...'aabbcc'])
  // Six start on a. Then three move to b, and two to c.
  t.equal(turns.length, 6 + 3 + 2)
})

t.test('work that throws is reported, and its retry backoff grows across all peers', async (t) => {
  const cluster = await SimCluster.open()
  const [a, b] = [cluster.start('a'), cluster.start('b')]
  const times: number[] = []
  for (const { app } of [a, b]) {
    app.singleton('mail', () => {
      times.push(cluster.nowMs)
      throw new Error('no server')
    })
  }
  await cluster.run(8_000)
  t.same(
    times.slice(1).map((atMs, at) => Math.floor((atMs - times[at]!) / 100) * 100),
    [200, 400, 800, 1_600, 3_200],
  )
  t.equal(b.warnings[0], 'singleton mail: the work failed: no server')
  t.match((await cluster.settle(a.app.duties.list())).items, [{ runs: [{ outcome: 'failed', error: 'no server' }] }])
})

t.test('a stop waits for the work to settle before another peer begins', async (t) => {
  const cluster = await SimCluster.open()
  const [a, b, cleanup] = [cluster.start('a'), cluster.start('b'), Promise.withResolvers<void>()]
  let begins = 0
  a.app.singleton('x', () => cleanup.promise)
  b.app.singleton('x', () => begins++)
  await cluster.run(500)
  void a.coordinator.stop()
  await cluster.run(29_000)
  t.equal(begins, 0)
  cleanup.resolve()
  await cluster.run(50)
  t.equal(begins, 1)
  t.throws(() => a.app.singleton('y', () => undefined), { code: 'ERR_SKEIN_STOPPED' })
})

t.test('work that ignores its signal is reported, and its process gets no new turn until it settles', async (t) => {
  const cluster = await SimCluster.open()
  const [a, stuck] = [cluster.start('a'), Promise.withResolvers<void>()]
  let begins = 0
  a.app.onLeader(() => (begins++ === 0 ? stuck.promise : undefined))
  a.leadsIn(1)
  await cluster.run(500)
  a.leadsIn(2)
  await cluster.run(8_000)
  t.match(a.warnings, [/^onLeader: the work ignores its signal.*Make it return/])
  t.equal(begins, 1)
  stuck.resolve()
  await cluster.run(100)
  t.equal(begins, 2)
})

t.test('balancing waits for work that ignores its signal, and only such a holder can be released', async (t) => {
  const cluster = await SimCluster.open()
  const [a, b, done] = [cluster.start('a'), cluster.start('b'), Promise.withResolvers<void>()]
  const moved: string[] = []
  for (const name of 'wxyz') a.app.singleton(name, () => done.promise)
  await cluster.run(500)
  for (const name of 'wxyz') b.app.singleton(name, () => moved.push(name))
  await cluster.run(12_000)
  t.same(moved, [])
  await t.rejects(cluster.settle(b.app.duties.release('z')), { code: 'ERR_SKEIN_PRECONDITION' })
  await t.rejects(cluster.settle(b.app.duties.release('other')), { code: 'ERR_SKEIN_NOT_FOUND' })
  await cluster.settle(b.app.duties.release('w'))
  await cluster.run(100)
  t.same(moved, ['w'])
  done.resolve()
  await cluster.run(100)
  t.same(moved, ['w', 'x'])
})

t.test('a withdrawn singleton keeps its name after its stop has stopped waiting', async (t) => {
  const cluster = await SimCluster.open()
  const [a, b, done] = [cluster.start('a'), cluster.start('b'), Promise.withResolvers<void>()]
  let begins = 0
  const registration = a.app.singleton('x', () => done.promise)
  b.app.singleton('x', () => begins++)
  await cluster.run(500)
  await cluster.settle(registration.stop())
  await cluster.run(11_000)
  t.equal(begins, 0)
  done.resolve()
  await cluster.run(100)
  t.equal(begins, 1)
})

t.test('all leader callbacks of one process run together, and block those of the next leader', async (t) => {
  const cluster = await SimCluster.open()
  const [a, b] = [cluster.start('a'), cluster.start('b')]
  const begun: string[] = []
  const [first] = [a, a, b, b].map(({ app }) => app.onLeader(({ node }) => begun.push(node)))
  a.leadsIn(1)
  await cluster.run(200)
  b.leadsIn(2)
  first?.[Symbol.dispose]()
  await cluster.run(200)
  t.same(begun, [...'aa'])
  a.leadsIn(undefined)
  await cluster.run(200)
  t.same(begun, [...'aabb'])
})

t.test('a name that another process uses for another kind is reported until it is free', async (t) => {
  const cluster = await SimCluster.open()
  const [a, b] = [cluster.start('a'), cluster.start('b')]
  const lock = await cluster.settle(a.app.locks.acquire('x'))
  const begun = Promise.withResolvers<Turn>()
  b.app.singleton('x', begun.resolve)
  t.throws(() => b.app.cron('x', '@daily', () => undefined), { code: 'ERR_SKEIN_ALREADY_EXISTS' })
  await cluster.run(200)
  t.match(b.warnings, [/singleton x: a lock has this name/])
  void lock.release()
  t.ok((await cluster.settle(begun.promise)).fence > lock.fence)
})

t.test('at the limit of duties, only an unclaimed duty is evicted for a new one', async (t) => {
  const { harness } = await SimCluster.open()
  const version = await harness.submit({
    op: 'lease.open',
    nonce: 'n',
    node: 'a',
    epoch: 1,
    address: '',
    ttlMs: 1_000,
    wallMs: 0,
  })
  const request = (at: number) =>
    ({
      op: 'claim.ask',
      ticket: `t${at}`,
      lease: `n.${version}`,
      name: `d${at}`,
      kind: 'singleton',
      ifFree: false,
      wallMs: 0,
    }) as const
  await harness.submit(...Array.from({ length: dutiesMax }, (_, at) => request(at)))
  await t.rejects(harness.submit(request(dutiesMax)), { code: 'ERR_SKEIN_TOO_LARGE' })
  await harness.submit({ op: 'claim.drop', ticket: 't7', wallMs: 0 }, request(dutiesMax))
  t.equal(harness.store.view().leases.duty('d7'), undefined)
})

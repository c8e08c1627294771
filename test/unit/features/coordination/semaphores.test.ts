/** Tests locks with several slots, in virtual time. See locks.test.ts for `SimCluster`. */
import t from 'tap'
import { pause } from '../../../../lib/base/pause.js'
import { leaseId } from '../../../../lib/model/apps/lease.js'
import { levelFor } from '../../../../lib/model/capabilities.js'
import type { Lock } from '../../../../lib/protocol/contract/apps/leases.js'
import { leaseOps } from '../../../../lib/protocol/store/resources/lease/ops.js'
import { found, newestLevel, openHarness } from '../../protocol/store/harness.js'
import { SimCluster } from './sim-cluster.js'

t.test('waiters get the slots of a killed process in order, with higher fencing tokens', async (t) => {
  const cluster = await SimCluster.open()
  const [a, b] = [cluster.start('a'), cluster.start('b')]
  const held: Lock[] = []
  for (const { app } of [a, b, a]) held.push(await cluster.settle(app.locks.acquire('x', { slots: 3 })))
  t.strictSame(
    held.map(({ slot }) => slot),
    [0, 1, 2],
  )
  t.equal(await cluster.settle(b.app.locks.tryAcquire('x', { slots: 3 })), undefined)
  await t.rejects(cluster.settle(b.app.locks.acquire('x', { slots: 3, waitMs: 0 })), { message: /held by .* and 2 more/ })

  const next = new Map<string, Lock>()
  for (const name of 'cde') {
    const { locks } = cluster.start(name).app
    void locks.acquire('x', { slots: 3 }).then((lock) => next.set(name, lock))
    await cluster.run(200)
  }
  const [listed] = (await cluster.settle(b.app.locks.list())).items
  t.strictSame(
    [listed?.slots, listed?.holders?.map(({ node, slot, fence }) => [node, slot, fence]), listed?.waiting.length],
    [3, held.map(({ slot, fence }, at) => ['aba'[at], slot, fence]), 3],
  )

  a.kill()
  await cluster.run(2_000)
  t.strictSame(Object.fromEntries(next.entries().map(([name, { slot }]) => [name, slot])), { c: 0, d: 2 })
  t.ok(next.values().every(({ fence }) => held.every((old) => fence > old.fence)))
  await cluster.settle((held[1] as Lock).release())
  await cluster.run(200)
  t.equal(next.get('e')?.slot, 1)
})

t.test('callers that disagree on the slots are refused until the lock is free', async (t) => {
  const cluster = await SimCluster.open()
  const { locks } = cluster.start('a').app
  for (const [first, second] of [
    [2, 3],
    [2, undefined],
    [1, 2],
  ] as const) {
    const lock = await cluster.settle(locks.acquire('x', { slots: first }))
    const message = new RegExp(`^lock x: this call has slots: ${second ?? 1}, but its holders have slots: ${first};`)
    await t.rejects(cluster.settle(locks.tryAcquire('x', { slots: second })), { code: 'ERR_SKEIN_INVALID_OPTION', message })
    await cluster.settle(lock.release())
  }
  for (const slots of [0, -1, 1.5, 1_001, Number.NaN, '2', null])
    await t.rejects(locks.acquire('x', { slots: slots as number }), { message: /^lock x: slots: expected a whole number/ })
})

t.test('only a claim with slots needs the new feature level', async (t) => {
  const claim = { wallMs: 0, ticket: 't', lease: 'l', name: 'x', kind: 'lock', ifFree: false } as const
  t.equal(leaseOps['claim.ask'].needs?.(claim), undefined)
  t.equal(leaseOps['claim.ask'].needs?.({ ...claim, slots: 2 })?.level, levelFor('lockSlots'))
})

t.test('the end of a lease reads a queue equally often, however many of its claims wait there', async (t) => {
  const readsAtEnd = async (claims: number) => {
    const { store, submit } = await openHarness()
    await submit(found, newestLevel)
    const version = await submit({ op: 'lease.open', wallMs: 0, nonce: 'n', node: 'a', epoch: 1, address: '', ttlMs: 1_000 })
    const lease = leaseId('n', version)
    for (let at = 0; at < claims; at++)
      await submit({ op: 'claim.ask', wallMs: 0, ticket: `t${at}`, lease, name: 'x', kind: 'lock', ifFree: false, slots: 2 })
    const { leases } = store.view()
    const reads = t.capture(leases, 'queue', leases.queue)
    await submit({ op: 'lease.end', wallMs: 0, lease })
    return reads().length
  }
  t.equal(await readsAtEnd(20), await readsAtEnd(3))
})

t.test('under lost messages, elections and kills, no slot has two holders and its tokens rise', async (t) => {
  for (const seed of [1, 2, 3]) {
    const cluster = await SimCluster.open(seed)
    cluster.lossRate = 0.05
    const [holders, killed, faults] = [new Map<number, { lock: Lock; name: string }>(), new Set<string>(), [] as string[]]
    let grants = 0
    const work = (name: string) => async (lock: Lock) => {
      const last = holders.get(lock.slot)
      if (last && !last.lock.signal.aborted && !killed.has(last.name)) faults.push(`${name} overlaps with ${last.name}`)
      if (last && last.lock.fence >= lock.fence) faults.push(`the token of ${name} has not risen`)
      holders.set(lock.slot, { lock, name })
      grants++
      await pause(cluster.harness.clock, 300)
    }
    for (const name of 'abcde') {
      const { locks } = cluster.start(name).app
      for (let call = 0; call < 10; call++) locks.with('x', work(name), { slots: 3 }).catch(() => undefined)
    }
    for (const name of 'ab') {
      await cluster.run(1_000)
      killed.add(name)
      cluster.processes.get(name)?.kill()
      const old = cluster.leader
      cluster.elect()
      old.stop()
    }
    await cluster.run(30_000)
    t.strictSame([faults, [...holders.keys()].sort()], [[], [0, 1, 2]], `seed ${seed}`)
    t.ok(grants >= 30, 'every call of the surviving processes got a slot')
  }
})

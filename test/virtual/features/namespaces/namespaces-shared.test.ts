/**
 * Tests that keys, locks, topics, singletons and replicated state machines are separate in each namespace. `Ledger` is a sample
 * state machine of account balances, and `pay` returns the new balance. The peers run in virtual time.
 */
import { once } from 'node:events'
import { join } from 'node:path'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { runCoordinator } from '../../../../lib/features/coordination/node-cron.js'
import { type Cluster, type Replication, restoreBackup, writeBackup } from '../../../../lib/index.js'
import { codec, Ledger } from '../../../unit/features/machines/ledger.js'
import { connect, eventually, freshDir, startPeer } from '../../support.js'

const machines = { ledger: (namespace: string) => (namespace === 'plain' ? undefined : new Ledger()) }
const removed = { code: 'ERR_SKEIN_NOT_FOUND', message: /^namespace shop/ }

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = []
  for await (const item of items) found.push(item)
  return found
}

async function pay(cluster: Replication, amount: number, memo = ''): Promise<unknown> {
  return await (await cluster.replicate('ledger', { codec })).propose({ to: 'ada', amount, memo })
}

/** Acquires a lock, or fails if it is taken. Releases it on abort, because stopping the peer would otherwise wait for it. */
async function hold({ locks }: Cluster, name: string): Promise<void> {
  const lock = await locks.acquire(name, { waitMs: 0 })
  lock.signal.addEventListener('abort', () => void lock.release())
}

const entriesOf = async ({ kv }: Cluster) => (await all(kv.list(''))).map(({ key, value }) => `${key}=${Buffer.from(value)}`)

t.test('namespaces can use the same names without sharing anything, and a recreated namespace starts empty', async (t) => {
  const peer = await startPeer(t, { machines })
  const client = await connect(await peer.invite('manager'), { logger: silentLogger })
  t.teardown(() => client.stop())
  for (const name of ['shop', 'blog', 'plain']) await client.namespaces.create({ name })
  const [shop, blog, everywhere] = [client.namespace('shop'), peer.namespace('blog'), client.namespace('*')]
  const messages = []

  for (const [at, each] of [client, shop, blog].entries()) {
    await Promise.all(['a', 'b', 'c'].map((key) => each.kv.put(key, `${at}`, { requestId: key })))
    t.equal(await each.kv.increment('n', at, { requestId: 'n' }), at)
    await each.kv.put('c', 'here', { ephemeral: true })
    t.strictSame(await entriesOf(each), [`a=${at}`, `b=${at}`, 'c=here', `n=${at}`])
    // The adapter for node-cron lets only the first caller run a given execution. Each namespace has its own first caller.
    t.ok(await runCoordinator(each).shouldRun('report', 1))
    await hold(each, 'door')
    t.equal(await pay(each, at + 1), at + 1)
    const subscription = each.subscribe('news')[Symbol.asyncIterator]()
    await each.broadcast('news', at)
    t.equal((await subscription.next()).value, at)
    messages.push(subscription)
  }
  await new Promise((resolve) => blog.singleton('poller', resolve))
  // `duties` lists locks, singletons and cron jobs. Overall there are three locks and the singleton.
  t.match((await shop.duties.list()).items, { length: 1, 0: { name: 'door', waiting: [] } })
  t.equal((await everywhere.duties.list()).items.length, 4)
  t.match((await shop.machines.list()).items, { length: 1, 0: { name: 'ledger', namespace: 'shop' } })
  t.match(await all(everywhere.kv.list('a')), [{ namespace: undefined }, { namespace: 'blog' }, { namespace: 'shop' }])
  t.equal(await peer.namespace('default').locks.tryAcquire('door'), undefined)
  await t.rejects(pay(client.namespace('plain'), 1), { message: /^machine ledger: the leader, .* does not have it/ })
  await t.rejects(pay(shop, -1), { message: /^machine ledger: /, detail: { machine: 'ledger' } })

  const own = new Ledger()
  const books = await blog.replicate('books', own)
  await books.propose({ to: 'ada', amount: 7 })
  t.equal(await books.read(() => own.balances.get('ada')), 7)
  await t.rejects(peer.namespace('shop').replicate('books', own), { message: /already serves another name/ })

  await client.namespaces.update('shop', { quota: { machineBytes: 20_000 } })
  for (let count = 0; count < 5; count++) await pay(shop, 0, 'x'.repeat(8_000)) // checkpoints make room
  await t.rejects(pay(shop, 0, 'x'.repeat(20_000)), { code: 'ERR_SKEIN_OVER_QUOTA', detail: { limit: 20_000 } })

  const [watch, events] = [shop.kv.watch('')[Symbol.asyncIterator](), shop.events({ follow: true })[Symbol.asyncIterator]()]
  await Promise.all([watch.next(), events.next()])
  const rest = (items: AsyncIterator<unknown>) => all({ [Symbol.asyncIterator]: () => items })
  const ends = [watch, events, messages[1] as AsyncIterator<unknown>].map((items) => t.rejects(rest(items), removed))
  const lock = await shop.locks.acquire('last')
  await t.rejects(client.namespaces.remove('shop'), {
    message: /keys: "a", .*locks and duties: door, last; state machines: ledger/,
  })
  // `evict` takes all of a namespace's locks and duties from their holders. It is refused in `default`.
  await t.rejects(client.duties.evict(), { code: 'ERR_SKEIN_PRECONDITION' })
  await Promise.all([once(lock.signal, 'abort'), peer.namespace('shop').duties.evict()])
  for await (const { key } of shop.kv.list('')) await shop.kv.delete(key)
  await shop.machines.remove('ledger')
  await client.namespaces.remove('shop')
  await client.namespaces.create({ name: 'shop' })
  await Promise.all(ends)

  t.equal(await shop.kv.increment('n', 5, { requestId: 'n' }), 5)
  t.equal(await pay(shop, 1), 1)
  t.equal((await all(shop.events())).length, 1)
  await hold(shop, 'door')
  t.equal(await pay(blog, 1), 4)
})

t.test('keys, locks and machines of a namespace outlive the leader, and a backup holds them', async (t) => {
  const first = await startPeer(t, { machines, dir: freshDir(t) })
  const invitation = await first.invite('manager')
  const others = await Promise.all([1, 2].map(() => startPeer(t, { machines, dir: freshDir(t), join: invitation })))
  await eventually('three voters', async () => (await first.clusterStatus()).quorum.voters === 3)
  await first.namespaces.create({ name: 'shop' })
  const [shop, rival] = others.map((peer) => peer.namespace('shop')) as [Cluster & Replication, Cluster & Replication]
  await shop.kv.put('kept', 'yes')
  await shop.kv.put('here', '', { ephemeral: true })
  const lock = await shop.locks.acquire('door')
  await pay(shop, 1)

  await first.stop()
  t.equal(await pay(rival, 1), 2)
  t.equal(await rival.locks.tryAcquire('door'), undefined)
  await lock.release()
  t.strictSame(await entriesOf(rival), ['here=', 'kept=yes'])

  const [file, dir, passphrase] = [join(freshDir(t), 'backup'), freshDir(t), 'open sesame']
  await writeBackup(file, shop.backup({ passphrase }))
  t.match(await restoreBackup(file, { dir, passphrase }), { keys: 1 })
  const restored = await startPeer(t, { machines, dir })
  t.strictSame([await entriesOf(restored.namespace('shop')), await entriesOf(restored)], [['kept=yes'], []])
  t.strictSame([await pay(restored.namespace('shop'), 1), await pay(restored, 1)], [3, 1])
})

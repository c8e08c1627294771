/**
 * Tests `requestId`, the idempotency key of a call. A retry with the same method and target returns the first outcome. Reusing
 * the id for another method or target is rejected. The tests share three managers in virtual time.
 */
import t from 'tap'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { connect, eventually, startCluster, startPeer } from '../../support.js'

const reusedIdError = { code: 'ERR_SKEIN_INVALID_OPTION', detail: { option: 'requestId' } }
const idle = (name: string) => ({ name, mode: { replicas: 0 }, task: { driver: 'inline', command: ['web'] } })
const { client, managers } = await startCluster(t)

t.test('reusing an id to revoke another access key is rejected', async (t) => {
  const call = { requestId: t.name }
  for (const name of ['panel', 'laptop']) await client.access.create({ name, role: 'deployer' })
  await client.access.revoke('panel', call)
  await t.rejects(client.access.revoke('laptop', call), reusedIdError)
  await t.resolves(client.access.revoke('panel', call), 'the rejection does not replace the first outcome')
  await t.rejects(client.kv.put('panel', 'x', call), reusedIdError, 'another method')
})

t.test('a changed payload returns the first outcome', async (t) => {
  const call = { requestId: t.name }
  const version = await client.kv.put('colour', 'red', call)
  t.equal(await client.kv.put('colour', 'blue', call), version)
  t.equal(await client.kv.put('colour', 'blue', { ...call, ttlMs: 60_000 }), version)
  t.equal(await client.kv.getText('colour'), 'red')
})

t.test('of concurrent puts with one id, one succeeds', async (t) => {
  const call = { requestId: t.name }
  const outcomes = await Promise.allSettled(Array.from({ length: 100 }, (_, at) => client.kv.put(`race/${at}`, 'x', call)))
  t.equal(outcomes.filter(({ status }) => status === 'fulfilled').length, 1)
})

t.test('a batched put may be retried alone', async (t) => {
  const put = (at: number) => client.kv.put(`batch/${at}`, 'x', { requestId: `batch-${at}` })
  const versions = await Promise.all(Array.from({ length: 100 }, (_, at) => put(at)))
  t.equal(await put(99), versions[99])
})

t.test('the same id in another namespace is a separate request', async (t) => {
  const call = { requestId: t.name }
  await client.namespaces.create({ name: 'shop' })
  const shop = client.namespace('shop')
  t.equal(await client.kv.increment('n', 1, call), 1)
  t.equal(await shop.kv.increment('n', 5, call), 5)
  await t.rejects(shop.kv.increment('m', 1, call), reusedIdError)
})

t.test('public methods that share an RPC method are different requests', async (t) => {
  await client.nodes.pause('m2', { requestId: 'node' })
  await t.rejects(client.nodes.activate('m2', { requestId: 'node' }), reusedIdError)
  await createQueue(client, 'mail').add(0)
  await client.queues.pause('mail', { requestId: 'queue' })
  await t.rejects(client.queues.resume('mail', { requestId: 'queue' }), reusedIdError)
})

t.test('reusing an id for another queue or job is rejected', async (t) => {
  const call = { requestId: t.name, id: 'a' }
  await createQueue(client, 'one').add(1, call)
  await t.resolves(createQueue(client, 'one').add(2, call))
  await t.rejects(createQueue(client, 'two').add(1, call), reusedIdError)
  await t.rejects(createQueue(client, 'one').add(1, { ...call, id: 'b' }), reusedIdError)
  t.equal(await client.queues.cancel('one', ['a'], { requestId: 'two steps', force: true }), 1)
})

t.test('a removal that waits can be retried', async (t) => {
  const call = { requestId: t.name, wait: true }
  for (const name of ['web', 'api']) await client.services.create(idle(name))
  await client.services.remove('web', call)
  await t.resolves(client.services.remove('web', call))
  await t.rejects(client.services.remove('api', call), reusedIdError)
  await t.rejects(client.services.scale('api', 1, call), reusedIdError)
})

t.test('the id of a state machine proposal cannot be reused for a removal or a put', async (t) => {
  const call = { requestId: t.name }
  let sum = 0
  const codec = { encode: (by: number) => Uint8Array.of(by), decode: ([by = 0]: Uint8Array) => by }
  const counter = {
    codec,
    apply: (by: number) => (sum += by),
    snapshot: () => [Uint8Array.of(sum)],
    restore: async () => undefined,
  }
  const peer = await startPeer(t, { machines: { counter } })
  await using other = await connect(await peer.invite('manager'))
  const handle = await other.replicate('counter', { codec })
  t.equal(await handle.propose(1, call), 1)
  t.equal(await handle.propose(2, call), 1)
  await t.rejects(other.machines.remove('counter', call), reusedIdError)
  await t.rejects(other.kv.put('counter', 'x', call), reusedIdError)
})

t.test('requests are remembered across leader changes and restarts', async (t) => {
  const call = { requestId: t.name }
  await client.kv.increment('visits', 1, call)
  for (const manager of managers) {
    await manager.stop()
    await manager.start()
    await eventually('all managers respond', async () => manager.peer.status().quorum.reachable === 3)
    t.equal(await client.kv.increment('visits', 1, call), 1)
    await t.rejects(client.kv.increment('orders', 1, call), reusedIdError)
  }
})

t.test('a retry of a one-off job returns the first run', async (t) => {
  const run = (name: string) => client.jobs.run({ name, task: idle('').task }, { requestId: t.name })
  t.equal((await run('report')).id, (await run('report')).id)
  await t.rejects(run('export'), reusedIdError)
})

t.test('a retry of a purge spares the jobs that came later', async (t) => {
  const purge = () => client.queues.purge('later', { states: ['waiting'], requestId: t.name })
  await createQueue(client, 'later').add(1)
  t.equal(await purge(), 1)
  const { id } = await createQueue(client, 'later').add(2)
  t.equal(await purge(), 1)
  t.match(await client.queues.job('later', id), { state: 'waiting' })
})

t.test("the keys that an added job writes belong to the request's target", async (t) => {
  const add = (key: string) => createQueue(client, 'orders').add(1, { writes: [{ key, value: 'x' }], requestId: t.name })
  t.equal((await add('o1')).id, (await add('o1')).id)
  await t.rejects(add('o2'), reusedIdError)
})

t.test('a retried update is applied once, also after version conflicts', async (t) => {
  const count = async (name: string, requestId: string) => {
    const { spec } = await client.services.update(name, (was) => ({ ...was, labels: { n: `${was.labels?.n ?? ''}+` } }), {
      requestId,
    })
    return spec.labels?.n
  }
  for (const name of ['counted', 'counted-too']) await client.services.create(idle(name))
  const ids = ['a', 'b', 'c']
  await Promise.all(ids.map((id) => count('counted', id)))
  for (const id of ids) t.equal(await count('counted', id), '+++')
  t.equal(await count('counted-too', 'a'), '+', 'the update of another service is carried out')
})

/**
 * Tests job queues end to end. All tests share three managers, a worker and a client, and the last two stop some of them.
 * test/unit/features/queues has the cases that depend on timing.
 */
import { once } from 'node:events'
import t from 'tap'
import { createQueue, FinalError } from '../../../../lib/features/queues/index.js'
import { connect, eventually, startPeer } from '../../support.js'

const m1 = await startPeer(t, { name: 'm1' })
const m2 = await startPeer(t, { name: 'm2', join: await m1.invite('manager') })
await startPeer(t, { name: 'm3', join: await m1.invite('manager') })
const worker = await startPeer(t, { name: 'w1', join: await m1.invite('worker') })
const client = await connect(await m1.invite('worker'), { logger: { debug() {}, info() {}, warn() {}, error() {} } })
t.teardown(() => client.stop())

t.test('a client adds jobs that a worker runs, and awaits their results', async (t) => {
  const value = { at: new Date(5), bytes: Uint8Array.of(0, 200), text: 'é😀', list: [null, 1.5] }
  await using _ = createQueue(worker, 'echo').work(({ data }) => data, { concurrency: 50 })
  const echo = createQueue(client, 'echo')
  const job = await echo.add(value, { id: 'a', delayMs: undefined, group: undefined })
  t.strictSame([job.isNew, await job.result()], [true, value])
  t.equal((await echo.add('other', { id: 'a' })).isNew, false)
  t.hasStrict(await echo.get('a'), { state: 'completed', attempts: 1, data: value, result: value })
  const numbers = Array.from({ length: 1_500 }, (_, at) => at)
  const jobs = await echo.addMany(numbers.map((data) => ({ data })))
  t.strictSame(await Promise.all(jobs.map((each) => each.result())), numbers)
  t.hasStrict(await echo.status(), { counts: { completed: 1_501, waiting: 0 }, workers: 1, totals: { added: 1_501 } })
  t.equal((await echo.list({ limit: 500, after: (await echo.list({ limit: 3 })).next })).items.length, 500)
  t.equal(await echo.purge(), 1_501)
  t.strictSame((await m2.queues.list()).items, [])
  const actions = []
  for await (const { action, name } of m1.audit()) if (action.startsWith('queues.')) actions.push(`${action} ${name}`)
  t.strictSame(actions, ['queues.purge echo'], 'only the purge is audited, and only once')
})

t.test('a client that stops lets its calls finish', async (t) => {
  const calls: ((own: typeof client) => Promise<unknown>)[] = [
    (own) => own.kv.put('last', 'words'),
    (own) => createQueue(own, 'last').add('words'),
  ]
  for (const call of calls) {
    const own = await connect(await m1.invite('worker'))
    await t.resolves(Promise.all([call(own), own.stop()]))
  }
  t.equal(await m1.queues.purge('last', { states: ['waiting'] }), 1)
})

t.test('jobs, results and commits of the maximum size fit into their Raft commands', async (t) => {
  const [data, result] = [new Uint8Array(1024 * 1024 - 5).fill(200), new Uint8Array(256 * 1024 - 5)]
  const writes = Array.from({ length: 1_000 }, (_, at) => ({ key: `big/${at}`, value: new Uint8Array(1_040), ttlMs: 60_000 }))
  const checks = writes.map((_, at) => ({ key: String(at % 10), version: 'absent' as const }))
  const big = createQueue<Uint8Array, Uint8Array>(client, 'big', { attemptsMax: 1 })
  const jobs = await Promise.all([big.add(data), big.add(data)])
  const small = Array.from({ length: 1_000 }, () => ({ data: new Uint8Array(239), delayMs: 60_000, group: 'g' }))
  await big.addMany(small, { checks, writes })
  await using _ = big.work(
    ({ commit }) => {
      commit(checks, writes)
      // The result is stored together with the commit's key-value checks and writes.
      return result
    },
    { concurrency: 2 },
  )
  for (const job of jobs) t.equal((await job.result()).length, result.length)
})

t.test('a dead job keeps its errors, and can be retried', async (t) => {
  const queue = createQueue<null, number>(m2, 'flaky')
  let runs = 0
  await using _ = queue.work(() => (++runs === 1 ? Promise.reject(new FinalError('no such user')) : runs))
  const job = await queue.add(null)
  await t.rejects(job.result(), { code: 'ERR_SKEIN_JOB_FAILED', message: /no such user/ })
  t.hasStrict((await queue.get(job.id))?.errors, [{ attempt: 1, node: 'm2', reason: 'failed' }])
  await t.rejects(queue.retry(job.id as never), { code: 'ERR_SKEIN_INVALID_OPTION' })
  t.equal(await queue.retry(), 1)
  t.equal(await job.result(), 2)
})

t.test('each namespace has its own queues', async (t) => {
  await m1.namespaces.create({ name: 'shop' })
  const [own, other] = [createQueue(m2.namespace('shop'), 'mail'), createQueue(m2, 'mail')]
  await other.add('other', { id: 'a' })
  await using _ = own.work(({ data, commit }) => {
    commit([], [{ key: 'sent', increment: 1 }])
    return data
  })
  t.equal(await (await own.add('own', { id: 'a', requestId: 'a' })).result(), 'own')
  t.strictSame([await m2.namespace('shop').kv.getText('sent'), await m2.kv.getText('sent')], ['1', undefined])
  t.hasStrict(await other.get('a'), { state: 'waiting' })
})

t.test('a peer that stops finishes its jobs first, and hands back those that take too long', async (t) => {
  const [queue, proceed] = [createQueue<string, string>(client, 'slow', { attemptsMax: 1 }), Promise.withResolvers<void>()]
  let begun = 0
  createQueue<string>(worker, 'slow').work(
    async ({ data, signal }) => {
      begun++
      await (data === 'short' ? proceed.promise.then(() => worker.locks.with('a', () => undefined)) : once(signal, 'abort'))
      return 'first'
    },
    { concurrency: 2 },
  )
  const jobs = await queue.addMany([{ data: 'short' }, { data: 'long' }])
  await eventually('both run', async () => begun === 2 && (await queue.status()).counts.active === 2)
  const stopped = worker.stop({ drain: true, timeoutMs: 2_000 })
  proceed.resolve()
  await stopped
  await using _ = queue.work(() => 'second')
  t.strictSame(await Promise.all(jobs.map((job) => job.result())), ['first', 'second'])
  t.throws(() => createQueue(worker, 'slow').work(() => undefined), { code: 'ERR_SKEIN_STOPPED' })
})

t.test('an idle worker, a delayed job and an awaited result survive a change of leader', async (t) => {
  const queue = createQueue<number, number>(client, 'later')
  await using _ = createQueue<number>(m2, 'later').work(({ data }) => data + 1)
  await queue.pause()
  const result = (await queue.add(1, { delayMs: 300 })).result()
  await m1.stop()
  await queue.resume()
  t.equal(await result, 2)
})

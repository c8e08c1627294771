/**
 * Tests that queues, topics and keys serialise app values identically on a peer, a peer in a worker thread, and a client.
 * `receivedValues` is the plain data that `sentValues` must arrive as. "Foreign" values come from another vm context.
 */
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { createQueue } from '../../../lib/features/queues/index.js'
import { connect, createPeer } from '../../../lib/index.js'
import { receivedValues, sentValues } from '../../support/app-values.js'

const logger = { debug() {}, info() {}, warn() {}, error() {} }
const peer = await createPeer({ logger })
const threaded = await createPeer({ logger, thread: true, join: await peer.invite('worker') })
const client = await connect(await peer.invite('manager'), { logger })
t.teardown(async () => {
  for (const each of [client, threaded, peer]) await each.stop()
})

for (const [name, cluster] of Object.entries({ peer, threaded, client })) {
  t.test(`${name}: jobs, results and topics carry and reject the same values`, async (t) => {
    const queue = createQueue(cluster, name)
    queue.work(({ data }) => [data, sentValues])
    t.strictSame(await (await queue.add(sentValues, { delayMs: -0.5 })).result(), [receivedValues, receivedValues])
    const messages = cluster.subscribe(name)[Symbol.asyncIterator]()
    for (const [sent, received] of [
      [sentValues, receivedValues],
      [undefined, null],
    ]) {
      await cluster.broadcast(name, sent)
      t.strictSame((await messages.next()).value, received)
    }
    const [lossy, code] = [{ users: [new Map([[1, 2]])] }, 'ERR_SKEIN_INVALID_OPTION']
    await t.rejects(queue.add(lossy), { code, message: /data\.users\[0\]: .*Map/ })
    await t.rejects(cluster.broadcast(name, lossy), { code, message: /message\.users\[0\]: .*Map/ })
  })

  t.test(`${name}: a scheduled job reports its progress, logs and events`, async (t) => {
    const [queue, types] = [createQueue(cluster, `${name}-scheduled`), [] as string[]]
    using events = queue.events()
    await events.ready
    queue.work(({ data, progress, log }) => void [progress(data), log('done')])
    const { nextAt } = await queue.schedule('once', sentValues, { cron: '* * * * * *', runsMax: 1 })
    for await (const { type } of events) if (types.push(type) === 4) break
    t.strictSame(types, ['waiting', 'active', 'progress', 'completed'])
    const { progress, logs } = (await queue.get(`once@${nextAt?.getTime()}`))!
    t.strictSame([progress, logs, (await queue.schedules()).items[0]?.data], [receivedValues, ['done'], receivedValues])
  })

  t.test(`${name}: a foreign error keeps its stack, and a toJSON that throws repeats no job`, async (t) => {
    const queue = createQueue(cluster, `${name}-errors`, { backoffMs: 0 })
    const fail = () => runInNewContext('throw new RangeError("far")', {}, 'far.js')
    queue.work(({ attempt }) => (attempt === 1 ? fail() : { row: { toJSON: fail } }))
    const job = await queue.add(1)
    await Promise.allSettled([job.result()])
    const errors = [
      { message: 'RangeError: far', stack: /far\.js/ },
      { reason: 'result', message: /^result\.row: .*far$/ },
    ]
    t.match(await queue.get(job.id), { state: 'completed', attempts: 2, errors })
  })

  t.test(`${name}: keys take a computed ttlMs and foreign bytes`, async (t) => {
    const [{ kv }, key, ttlMs] = [cluster, name, 60_000.5]
    const value: Uint8Array = runInNewContext('Uint8Array.of(49)')
    await kv.put(key, value, { ttlMs })
    await kv.transaction([{ key, value }], [{ key, value, ttlMs }])
    await createQueue(cluster, name).add(1, { writes: [{ key, value, ttlMs }] })
    t.ok(await kv.touch(key, { ttlMs }))
    t.equal(await kv.increment(key, 1, { ttlMs }), 2)
  })
}

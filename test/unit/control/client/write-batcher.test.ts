/**
 * Tests `WriteBatcher`, which combines a client's concurrent small writes into one call. A put resolves to the key's
 * version, which is its index in the Raft log. `sent` lists the RPC methods that reach the manager.
 */
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { seededRandom } from '../../../../lib/base/random.js'
import { WriteBatcher } from '../../../../lib/control/client/connection/write-batcher.js'
import { kvOver } from '../../../../lib/features/kv/client.js'
import { kvHandlers } from '../../../../lib/features/kv/handlers.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { CallHead } from '../../../../lib/protocol/contract/call.js'
import { type ControlCaller, methodNames, traitsOf } from '../../../../lib/protocol/contract/control.js'
import { readParams } from '../../../../lib/protocol/contract/read-params.js'
import { Store } from '../../../../lib/protocol/store/store.js'

const busy = new SkeinError('ERR_SKEIN_BUSY', 'too many proposals', { limit: 'proposals' })

/**
 * A KV client that calls a manager's real handlers through a batcher. `faults` fails proposals by request id, and calls by method.
 */
async function setUp(faults: Record<string, Error> = {}) {
  const [clock, sent] = [new ManualClock(), [] as string[]]
  const store: Store = await Store.open({
    clock,
    random: seededRandom(1),
    propose: async (data, { requestId, more = [] }) => {
      if (requestId in faults) throw faults[requestId]
      return [data, ...more].map((entry) => store.apply(entry, { index: store.appliedIndex + 1 })).at(-1)!
    },
  })
  const handlers = kvHandlers(store)
  const call = async (method: 'kv.put', params: object, head: CallHead): Promise<unknown> => {
    sent.push(method)
    if (method in faults) throw faults[method]
    return await handlers[method](readParams(method, params), { ...head, namespace: 'default', principal: { role: 'app' } })
  }
  const kv = kvOver(new WriteBatcher({ call } as unknown as ControlCaller, clock), clock, undefined)
  const putAll = (...keys: string[]) => Promise.allSettled(keys.map((key) => kv.put(key, key, { requestId: `id ${key}` })))
  return { kv, putAll, sent, store, clock, call }
}

t.test('concurrent puts share a call, and each gets its own version or error', async (t) => {
  const { putAll, sent } = await setUp()
  const rejected = { reason: { code: 'ERR_SKEIN_INVALID_OPTION', message: /^key: expected at least one/ } }
  t.match(await putAll('a', 'b', '', 'c'), [{ value: 1 }, { value: 2 }, rejected, { value: 4 }])
  t.same(sent, ['kv.writes'])
  t.match(await putAll('c'), [{ value: 4 }], 'an unbatched retry gets the result of the batched put')
})

t.test('calls keep their order, and a reused buffer keeps each value', async (t) => {
  const { kv, store } = await setUp()
  const buffer = new Uint8Array(1)
  const put = (key: string, byte: number) => kv.put(key, buffer.fill(byte))
  await Promise.all([put('a', 1), put('b', 2), put('c', 3), kv.delete('c'), put('d', 4), put('e', 5), put('e', 6)])
  const found = [...store.view().keys('')].map(({ key, value }) => `${key}${value[0]}`)
  t.same(found, ['a1', 'b2', 'd4', 'e6'])
})

t.test('a put is sent alone if it is large or abortable, or has a different timeout', async (t) => {
  const { signal } = new AbortController()
  for (const [value, o] of [['v'.repeat(2_000)], ['v', { signal }]] as const) {
    const { kv, sent } = await setUp()
    await Promise.all(['a', 'b', 'c'].map((key) => kv.put(key, value, o)))
    t.same(sent, ['kv.put', 'kv.put', 'kv.put'])
  }
  const { kv, sent } = await setUp()
  await Promise.all([100, 200, 300].map((deadlineMs) => kv.put('a', 'v', { deadlineMs })))
  t.same(sent, ['kv.put', 'kv.put', 'kv.put'])
})

t.test('any number of puts is split into batches that a manager accepts', async (t) => {
  const { kv, sent } = await setUp()
  const versions = await Promise.all(Array.from({ length: 1_000 }, (_, at) => kv.put(`k${at}`, 'v')))
  t.ok(versions.every((version, at) => version === at + 1))
  t.equal(sent.length, 4)
  sent.length = 0
  await Promise.all(Array.from({ length: 3_000 }, (_, at) => kv.put(`k${at}`, 'v')))
  t.equal(
    sent.filter((method) => method === 'kv.writes').length,
    4,
    'at most four full batches are in flight, and the other puts are sent singly',
  )
})

t.test('a partly written batch is never reported as refused', async (t) => {
  const partly = await (await setUp({ 'id c': busy })).putAll('a', 'b', 'c')
  const unknown = (requestId: string) => ({ reason: { code: 'ERR_SKEIN_OUTCOME_UNKNOWN', detail: { requestId } } })
  t.match(partly, [unknown('id a'), unknown('id b'), unknown('id c')])
  const none = await (await setUp({ 'id b': busy, 'id c': busy })).putAll('b', 'c')
  t.match(none, [{ reason: { code: 'ERR_SKEIN_BUSY' } }, { reason: { code: 'ERR_SKEIN_BUSY' } }])
})

t.test('every kind of small write shares the call, also with a slightly different timeout', async (t) => {
  const { kv, sent } = await setUp()
  const results = await Promise.all([
    kv.put('a', 'v', { ifVersion: 'absent', ttlMs: 1_000 }),
    kv.increment('b', 7, { deadlineMs: 9_990 }),
    kv.touch('c', { ttlMs: 1_000 }),
    kv.delete('d'),
  ])
  t.same([results, sent], [[1, 7, false, undefined], ['kv.writes']])
})

t.test('a lone write is sent as itself, before the event loop turns', async (t) => {
  const { kv, sent } = await setUp()
  t.equal(await Promise.race([setImmediate('late'), kv.increment('a')]), 1)
  t.same(sent, ['kv.increment'])
})

t.test('a batched method has the access rules, the audit policy and the lane of its batch', async (t) => {
  for (const method of methodNames) {
    const traits = traitsOf(method)
    if (traits.effect !== 'write' || traits.batch === undefined) continue
    const [own, shared] = [traits, traitsOf(traits.batch.method)].map((each) => [
      each.access,
      each.keyRole,
      each.audit,
      each.lane,
    ])
    t.strictSame(own, shared, method)
  }
})

t.test('a manager of the last release gets the writes singly, and a batch again after a minute', async (t) => {
  const faults: Record<string, Error> = { 'kv.writes': new SkeinError('ERR_SKEIN_UNKNOWN_METHOD', 'unknown', { method: '' }) }
  const { putAll, sent, clock } = await setUp(faults)
  t.match(await putAll('a', 'b'), [{ value: 1 }, { value: 2 }])
  await putAll('c', 'd')
  t.same(sent.splice(0), ['kv.writes', 'kv.put', 'kv.put', 'kv.put', 'kv.put'])
  delete faults['kv.writes']
  clock.advance(60_000)
  await putAll('e', 'f')
  t.same(sent, ['kv.writes'])
})

t.test('the writes of one key keep their order when a manager of the last release refuses their batch', async (t) => {
  const small = (length: number) => Array.from({ length }, (_, at) => [`v${at}`, {}] as const)
  const bursts = {
    'a large value': [...small(3), ['v'.repeat(2_000), {}]],
    'an abortable write': [...small(3), ['last', { signal: new AbortController().signal }]],
    'a different timeout': [...small(3), ['last', { deadlineMs: 5_000 }]],
    'a full batch': small(258),
  } as const
  for (const [name, puts] of Object.entries(bursts)) {
    const { kv } = await setUp({ 'kv.writes': new SkeinError('ERR_SKEIN_UNKNOWN_METHOD', 'unknown', { method: '' }) })
    await Promise.all([...puts.map(([value, o]) => kv.put('k', value, o)), kv.touch('k', { ttlMs: 60_000 })])
    t.ok((await kv.getText('k')) === puts.at(-1)![0], name)
  }
})

t.test('a write that is sent again singly is never reported as not applied', async (t) => {
  const { putAll } = await setUp({
    'kv.writes': new SkeinError('ERR_SKEIN_UNKNOWN_METHOD', 'unknown', { method: '' }),
    'id b': busy,
  })
  t.match(await putAll('a', 'b'), [
    { value: 1 },
    { reason: { code: 'ERR_SKEIN_OUTCOME_UNKNOWN', detail: { requestId: 'id b' } } },
  ])
})

t.test('a malformed write fails alone, and a batch carries no other method', async (t) => {
  const { call } = await setUp()
  const writes = [
    ['1', 'kv.increment', { key: 'a', by: 0.5 }],
    ['2', 'cluster.level', {}],
    ['3', 'claims.drop', { ticket: 't' }],
    ['4', 'kv.increment', { key: 'a', by: 2 }],
  ]
  const invalid = { code: 'ERR_SKEIN_INVALID_OPTION' }
  t.match(await call('kv.writes' as never, { writes }, { requestId: '1', deadlineMs: 1_000 }), [invalid, invalid, invalid, 2])
  for (const write of [['', 'kv.put', {}], ['r', 1, {}], ['r', 'kv.put'], null])
    t.throws(() => readParams('kv.writes', { writes: [write] }), invalid)
})

t.test('a write whose request id is no string fails alone', async (t) => {
  const { kv } = await setUp()
  for (const requestId of [['a', 'b'], Buffer.from('id')] as never[])
    t.match(await Promise.allSettled([kv.increment('a'), kv.increment('b', 1, { requestId })]), [
      { status: 'fulfilled' },
      { reason: { code: 'ERR_SKEIN_INVALID_OPTION', detail: { option: 'requestId' } } },
    ])
})

t.test('while a put awaits its response, the puts of separate callbacks share a call', async (t) => {
  const [sent, responded] = [[] as string[], Promise.withResolvers<void>()]
  const call = async (method: string, { writes: puts }: { writes?: unknown[] }) => {
    sent.push(`${method} ${puts?.length ?? 1}`)
    await responded.promise
    return puts?.map(() => 1) ?? 1
  }
  const batcher = new WriteBatcher({ call } as unknown as ControlCaller, new ManualClock())
  const put = (key: string) => batcher.call('kv.put', { key, value: new Uint8Array() }, { requestId: key, deadlineMs: 1_000 })
  const puts = ['a', 'b', 'c', 'd', 'e'].map((key) => setImmediate(key).then(put))
  await setImmediate()
  await setImmediate()
  // Each entry is the method and its number of puts.
  t.same(sent, ['kv.put 1', 'kv.writes 4'])
  responded.resolve()
  t.same(await Promise.all(puts), [1, 1, 1, 1, 1])
})

t.test('reads and locks do not split a batch of keys, and are sent after it', async (t) => {
  const sent: string[] = []
  const call = async (method: string) => [sent.push(method), 1]
  const batcher = new WriteBatcher({ call } as unknown as ControlCaller, new ManualClock())
  const head = { requestId: 'id', deadlineMs: 1_000 }
  const round = () => [
    batcher.call('claims.drop', { ticket: 't' }, head),
    batcher.call('kv.increment', { key: 'k', by: 1 }, head),
    batcher.call('kv.read', { key: 'k' }, head),
  ]
  await Promise.all([...round(), ...round(), batcher.call('kv.put', { key: 'large', value: new Uint8Array(2_000) }, head)])
  t.same(sent, ['kv.writes', 'claims.writes', 'kv.read', 'kv.read', 'kv.put'])
})

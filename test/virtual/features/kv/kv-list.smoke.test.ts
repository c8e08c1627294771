/**
 * Tests the key-value API on a real peer in virtual time: large listings, conditional deletes, watches and the convenience
 * methods.
 */
import t from 'tap'
import { clock, connect, eventually, startPeer } from '../../support.js'

t.test('a listing of many MiB is complete and in order, on the peer and through a client', async (t) => {
  const peer = await startPeer(t, { name: 'm1' })
  const keys = Array.from({ length: 40 }, (_, at) => `big/${String(at).padStart(2, '0')}`)
  const value = new Uint8Array(512 * 1024)
  for (const key of keys) await peer.kv.put(key, value)
  await peer.kv.put('bigger', 'not below the prefix')
  await using client = await connect(await peer.invite('worker'))
  for (const { kv } of [peer, client]) {
    const listed: string[] = []
    for await (const entry of kv.list('big/')) {
      listed.push(entry.key)
      t.equal(entry.value.length, value.length)
    }
    t.same(listed, keys)
  }
  const none: unknown[] = []
  for await (const entry of peer.kv.list('nothing/')) none.push(entry)
  t.same(none, [])
})

t.test('a conditional delete needs the current version, and a watch reports the value and date', async (t) => {
  const { kv, watch } = await startPeer(t, { name: 'm1' })
  const seen = await kv.put('lock', 'mine')
  const changes = watch({ kinds: ['kv'], since: seen })[Symbol.asyncIterator]()
  const beganMs = clock.wallMs() - 1
  const now = await kv.put('lock', 'another’s')
  const conflict = { code: 'ERR_SKEIN_VERSION_CONFLICT' }
  await t.rejects(kv.delete('lock', { ifVersion: seen }), conflict)
  t.match(await kv.get('lock'), { version: now })
  await kv.delete('lock', { ifVersion: now })
  t.equal(await kv.get('lock'), undefined)
  await t.rejects(kv.delete('lock', { ifVersion: now }), conflict, 'it is gone')
  const [put, removed] = [(await changes.next()).value, (await changes.next()).value]
  t.match(put, { type: 'set', object: { id: 'lock', value: Buffer.from('another’s') } })
  t.ok(put.object.updatedAt.getTime() >= beganMs)
  t.match(removed, { type: 'removed', was: { id: 'lock', version: now, value: Buffer.from('another’s') } })
})

t.test('the JSON and text helpers, touch, list options and locks.with work, also in a namespace', async (t) => {
  const peer = await startPeer(t, { name: 'm1' })
  await peer.namespaces.create({ name: 'shop' })
  for (const { kv, locks } of [peer, peer.namespace('shop')]) {
    const version = await kv.putJson('j', { größe: [1, null] }, { ttlMs: 60_000, ephemeral: undefined })
    t.strictSame(await kv.getJson('j'), { größe: [1, null] })
    t.equal(await kv.getText('j', { stale: undefined }), '{"größe":[1,null]}')
    t.strictSame([await kv.getText('none'), await kv.getJson('none')], [undefined, undefined])
    for (const value of [undefined, 1n]) await t.rejects(kv.putJson('j', value), { message: /^kv.putJson: value: / })

    t.same([await kv.touch('j', { ttlMs: 3_600_000 }), await kv.touch('none', { ttlMs: 1 })], [true, false])
    const { keyVersion, expiresAt } = await kv.read('j')
    t.equal(keyVersion, version)
    t.ok(Number(expiresAt) > clock.wallMs() + 60_000)
    await t.rejects(kv.touch('j', 5 as never), { message: /^kv.touch: expected a lifetime/ })
    await kv.touch('j', { ttlMs: 1 })
    await eventually('the key ends', async () => (await kv.get('j')) === undefined)

    for (const key of ['k', 'k/a', 'k/b', 'k/c', 'k/d', 'l']) await kv.put(key, new Uint8Array(600 * 1024))
    await t.rejects(kv.getJson('k'), { code: 'ERR_SKEIN_PRECONDITION' })
    // Each row is the list options, and the last letters of the keys expected under `k/`.
    const cases = [
      [{ limit: 3 }, 'abc'],
      [{ limit: 0 }, ''],
      [{ start: 'k/b' }, 'bcd'],
      [{ start: 'k/bb', limit: 1 }, 'c'],
      [{ start: 'k', limit: undefined }, 'abcd'],
      [{ start: 'l' }, ''],
      [{ after: 'k/b' }, 'cd'],
    ] as const
    for (const [options, expected] of cases) {
      let listed = ''
      for await (const { key } of kv.list('k/', options)) listed += key.slice(2)
      t.equal(listed, expected, JSON.stringify(options))
    }
    t.throws(() => kv.list('', { limit: -1 }), { message: /^kv.list: limit: / })

    t.equal(await locks.with('one', async () => (await locks.tryAcquire('one')) ?? 'held'), 'held')
    await t.rejects(
      locks.with('one', () => Promise.reject(new Error('no'))),
      { message: 'no' },
    )
    t.same((await locks.list()).items, [])
  }
})

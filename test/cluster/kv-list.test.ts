import t from 'tap'
import { connect } from '../../lib/index.js'
import { startPeer } from './support.js'

t.test('keys of many MiB are listed whole and in order, over a link as well, while heartbeats go on', async (t) => {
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
  const beganMs = Date.now() - 1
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

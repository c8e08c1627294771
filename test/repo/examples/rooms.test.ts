/**
 * Tests the parts of examples/rooms that need no other package. Each room is owned by one app instance, which holds its lock. The
 * bigints passed to `load` and `save` are fencing tokens. test/system/examples/rooms-example runs the editor.
 */
import t, { type Test } from 'tap'
import { connect } from '../../../lib/index.js'
import { eventually, startPeer } from '../../support/cluster.js'
import { blocks, read } from '../../support/documents.js'

const example = (file: string) => import(new URL(`../../../../examples/rooms/${file}`, import.meta.url).href)
const [{ createOwners }, { load, save }] = await Promise.all([example('owners.mjs'), example('storage.mjs')])
const peer = await startPeer(t, {})

t.test('an old owner can neither save nor load once its successor has loaded', async (t) => {
  t.ok(read('examples/rooms/storage.mjs').endsWith(blocks(read('examples/rooms/README.md'), 'js')[0]!))
  await load(peer.kv, 'a', 9n)
  await save(peer.kv, 'a', 9n, 'saved')
  t.equal(String(await load(peer.kv, 'a', 10n)), 'saved')
  await t.rejects(save(peer.kv, 'a', 9n, 'late'), { code: 'ERR_SKEIN_VERSION_CONFLICT' })
  await t.rejects(load(peer.kv, 'a', 9n), /newer owner/)
})

t.test('a room has one owner, closes before it moves, and leaves no lock when it is idle', async (t) => {
  const [steps, errors] = [[] as string[], [] as string[]]
  let isBusy = true
  const open = (key: string) => {
    if (key === 'broken') throw new Error('cannot load')
    steps.push('open')
    return { isBusy: () => isBusy, close: () => peer.kv.put('saved', '1').then(() => steps.push('close')) }
  }
  const start = async (address: string) => {
    const client = await connect(await peer.invite('worker'))
    t.teardown(() => client.stop())
    return createOwners(client, {
      prefix: 'owners/',
      address,
      open,
      onError: (error: Error) => errors.push(error.message),
      idleMs: 20,
    })
  }
  const instances = await Promise.all(['0', '1', '2'].map(start))
  // `find` returns the room on the instance that owns it, and the owner's address on the others.
  const found = await Promise.all(instances.map((each) => each.find('a')))
  const owner = found.findIndex(({ room }) => room)
  t.strictSame(found.toSpliced(owner, 1), [{ address: String(owner) }, { address: String(owner) }])
  const next = instances[(owner + 1) % 3]
  await Promise.all([instances[owner].drain(), eventually('it moves', async () => (await next.find('a')).room)])
  await t.rejects(instances[owner].find('b'), /unavailable/)
  await t.rejects(next.find('broken'), /cannot load/)
  isBusy = false
  await eventually('no lock is held', async () => (await peer.locks.list()).items.every(({ holder }) => !holder))
  t.strictSame([steps, errors, await peer.kv.get('owners/a')], [['open', 'close', 'open', 'close'], ['cannot load'], undefined])
})

async function startInstance(t: Test, prefix: string, address: string, closed: string[] = []) {
  const client = await connect(await peer.invite('worker'))
  t.teardown(() => client.stop())
  const open = (key: string) => ({ isBusy: () => true, close: () => client.kv.put(key, 'saved').then(() => closed.push(key)) })
  return { client, owners: createOwners(client, { prefix, address, open, onError: t.error }) }
}

t.test('a key can be looked up without opening it, and released', async (t) => {
  const closed: string[] = []
  const [first, second] = [await startInstance(t, 'up/', '1', closed), await startInstance(t, 'up/', '2')]
  t.strictSame([await first.owners.lookUp('a'), await peer.kv.get('up/a')], [undefined, undefined])
  const found = await first.owners.find('a')
  t.strictSame([await first.owners.lookUp('a'), await second.owners.lookUp('a')], [found, { address: '1' }])
  await second.owners.release('a')
  t.strictSame(closed, [], 'only the owner can release it')
  await first.owners.release('a')
  t.strictSame([closed, await second.owners.lookUp('a')], [['a'], undefined])
  t.ok((await second.owners.find('a')).room, 'its lock is free')
})

t.test('a stop saves the rooms, and an instance that drains still names other owners', async (t) => {
  const closed: string[] = []
  const [owner, leaving] = [await startInstance(t, 'stop/', '1', closed), await startInstance(t, 'stop/', '2')]
  await owner.owners.find('a')
  await leaving.owners.drain()
  t.strictSame(await leaving.owners.find('a'), { address: '1' })
  await owner.client.stop()
  t.strictSame(closed, ['a'])
})

t.test('an address that several instances share is named', async (t) => {
  await t.rejects(startInstance(t, 'shared/', 'http://0.0.0.0:8080'), /address http:\/\/0\.0\.0\.0:8080/)
  const [first, second] = [await startInstance(t, 'shared/', 'same'), await startInstance(t, 'shared/', 'same')]
  await first.owners.find('a')
  const refusal = second.owners.find('a', { waitMs: 100 })
  await t.rejects(refusal, /another instance has published the address same/)
})

/**
 * Tests request ids, which make retries idempotent. From feature level (protocol version) 7, the store also keeps a fingerprint
 * of the request's method and target: the parameters that name what it acts on. It can then refuse an id that is reused for
 * another object. `openHarness` opens a store whose commands commit at once, and `found` bootstraps the cluster.
 */
import t from 'tap'
import { methodNames, traitsOf } from '../../../../lib/protocol/contract/control.js'
import { fingerprintsOf } from '../../../../lib/protocol/contract/fingerprint.js'
import { decodeCommand } from '../../../../lib/protocol/store/command-codec.js'
import { found, openHarness, put } from './harness.js'

const value = new Uint8Array()
const request = (key: string, requestId = 'id') => ({
  by: 'client',
  requestId,
  fingerprints: fingerprintsOf('kv.put', { key, value }),
})

t.test('every write has a target, or a reason to have none', async (t) => {
  const onlyOneObject = [
    'ca.rotate',
    'caches.configure',
    'backups.schedule',
    'backups.resume',
    'backups.unschedule',
    'duties.evict',
    'networks.setPool',
    'webhook.set',
    'webhook.test',
    'webhook.remove',
  ]
  const neverWithCallersId = [
    'access.used',
    'audit.report',
    'builds.start',
    'cache.batch',
    'queues.note',
    'releases.enter',
    'topics.send',
    'topics.poll',
  ]
  const checkedPerItem = ['kv.puts', 'kv.writes', 'claims.writes']
  const without = methodNames.filter((method) => {
    const traits = traitsOf(method)
    return traits.effect === 'write' && !('of' in traits.target) && traits.target.length === 0
  })
  t.strictSame(without.sort(), [...onlyOneObject, ...neverWithCallersId, ...checkedPerItem].sort())
})

t.test('fingerprints keep their stored values, and differ for similar keys', async (t) => {
  t.strictSame(request('a').fingerprints, [806199581566456])
  t.equal(new Set(Array.from({ length: 20_000 }, (_, at) => request(`key/${at}`).fingerprints[0])).size, 20_000)
})

t.test('a first attempt at level 6 and its retry at level 7 are applied once', async (t) => {
  const { store, submit, log } = await openHarness()
  await submit(found, { op: 'cluster.level', level: 6 })
  const first = await store.submit([put('a')], request('a'))
  t.equal(decodeCommand(log.at(-1) as Uint8Array).fingerprints, undefined, 'older managers can read the entry')
  t.strictSame(await store.submit([put('b')], request('b')), first, 'at level 6 the id alone decides')
  await submit({ op: 'cluster.level', level: 7 })
  t.strictSame(await store.submit([put('a')], request('a')), first)
  t.equal(store.view().key('a', 'default')?.version, first.version)
})

t.test('a snapshot keeps the fingerprints', async (t) => {
  const [source, { store }] = [await openHarness(), await openHarness({ seed: 2 })]
  await source.submit(found, { op: 'cluster.level', level: 7 })
  const first = await source.store.submit([put('a')], request('a'))
  await store.restore(source.store.snapshot(), { index: first.version })
  await t.rejects(store.submit([put('b')], request('b')), { code: 'ERR_SKEIN_INVALID_OPTION' })
  t.strictSame(await store.submit([put('a')], request('a')), first)
})

/**
 * Tests key lifetimes, counters and the event history in the replicated store. A key expires after a TTL or, if it is ephemeral,
 * with its writer's lease. `openHarness` opens a store with a manual clock whose commands commit at once. `found` bootstraps the
 * cluster, and `put`, `node` and `service` build operations.
 */
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { EventRecorder } from '../../../../lib/control/manager/controllers/event-recorder.js'
import { rowsToBackUp } from '../../../../lib/features/backup/backup-rows.js'
import { kvHandlers } from '../../../../lib/features/kv/handlers.js'
import { keyExpiry } from '../../../../lib/features/kv/key-expiry.js'
import { leaseId } from '../../../../lib/model/apps/lease.js'
import { eventsRetained } from '../../../../lib/model/event.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { ephemeralKeysMax } from '../../../../lib/protocol/store/resources/kv/ops.js'
import { tablesFromChunks } from '../../../../lib/protocol/store/snapshot.js'
import type { Store } from '../../../../lib/protocol/store/store.js'
import { found, node, openHarness, put, service } from './harness.js'

async function open(level = 3) {
  const harness = await openHarness()
  await harness.submit(found, { op: 'cluster.level', level })
  const pass = async (ms: number): Promise<void> => {
    await setImmediate()
    harness.clock.advance(ms)
    await setImmediate()
  }
  return { ...harness, pass, logger: silentLogger }
}

const ttl = (key: string, ttlMs: number): Op[] => [put(key), { op: 'kv.lifetime', key, ttlMs }]
const keysOf = (store: Store) => [...store.view().keys('')].map(({ key }) => key).join()
const eventsOf = (store: Store) => [...store.view().events.values()].map(({ name, action }) => `${name} ${action}`)

t.test('ephemeral keys are limited, stay out of backups, and end with their lease', async (t) => {
  const { store, submit } = await open()
  await submit(put('lasting'), { op: 'lease.open', nonce: 'n', node: 'client', epoch: 0, address: '', ttlMs: 1_000, wallMs: 0 })
  const lease = leaseId('n', store.appliedIndex)
  const ephemeral = (key: string): Op[] => [put(key), { op: 'kv.lifetime', key, lease }]
  for (let from = 0; from < ephemeralKeysMax; from += 1_000)
    await submit(...Array.from({ length: 1_000 }, (_, at) => ephemeral(`k${from + at}`)).flat())
  await t.rejects(submit(...ephemeral('extra')), { code: 'ERR_SKEIN_TOO_LARGE', message: /key extra: .* use ttlMs/ })
  await t.resolves(submit(...ephemeral('k0')), 'rewriting a key needs no room')
  await t.resolves(submit({ op: 'kv.delete', key: 'k0' }, ...ephemeral('extra')))
  const backedUp = [...rowsToBackUp(store.rows(), () => new Uint8Array())].flatMap(({ kind, key }) =>
    kind === 'kv' ? [key] : [],
  )
  t.same(backedUp, ['lasting'])
  await submit({ op: 'lease.end', lease, wallMs: 0 })
  t.equal(keysOf(store), 'lasting')
})

t.test('keys expire at their time, unless a later write replaced the lifetime', async (t) => {
  const deps = await open()
  const { store, submit, pass } = deps
  const controller = keyExpiry(deps)
  controller.start()
  await submit(...ttl('late', 5_000))
  await submit(...ttl('early', 100), ...ttl('kept', 100), ...ttl('renewed', 100))
  await submit(put('kept'), ...ttl('renewed', 200))
  await t.rejects(submit(put('early'), { op: 'kv.check', key: 'kept', value: Buffer.from('other') }), {
    code: 'ERR_SKEIN_VERSION_CONFLICT',
  })
  // Columns: the time that passes, and the keys that then remain.
  for (const [ms, keys] of [
    [99, 'early,kept,late,renewed'],
    [1, 'kept,late,renewed'],
    [100, 'kept,late'],
    [4_800, 'kept'],
  ] as const) {
    await pass(ms)
    t.equal(keysOf(store), keys)
  }
  await controller.stop()
})

t.test('reads skip a key that expired while no leader could delete it', async (t) => {
  const { store, submit, pass } = await open()
  const handlers = kvHandlers(store)
  const context = { requestId: 'id', deadlineMs: 1_000, namespace: 'default', principal: { role: 'app' } } as const
  await submit(...ttl('ended', 100), ...ttl('later', 60_000))
  await pass(5_000)
  t.equal(await handlers['kv.get']({ key: 'ended', stale: false }, context), null)
  t.equal((await handlers['kv.read']({ key: 'ended' }, context)).keyVersion, 'absent')
  t.match(await handlers['kv.list']({ prefix: '', limit: 1 }, context), { items: [{ key: 'later' }], more: false })
  t.ok(await handlers['kv.get']({ key: 'ended', stale: true }, context), 'a stale read still returns the expired key')
})

t.test('a counter keeps its first lifetime, restarts when expired, and refuses what is not a safe integer', async (t) => {
  const { store, submit, pass } = await open()
  const add = async () => (await store.submit([{ op: 'kv.increment', key: 'n', by: 1, ttlMs: 100 }], { by: 'client' })).result
  for (const sum of [1, 2, 1]) {
    t.equal(await add(), sum)
    await pass(60)
  }
  for (const text of ['', '1.5', '1e3', ' 1', '1'.repeat(30), String(Number.MAX_SAFE_INTEGER)]) {
    await submit(put('n', text))
    await t.rejects(add(), { code: 'ERR_SKEIN_PRECONDITION' })
  }
})

t.test('a snapshot restores lifetimes, sums, digests and events', async (t) => {
  const { store, submit } = await open()
  await submit(...ttl('a', 5), put('b'), { op: 'kv.increment', key: 'n', by: -3 }, ...service('service00001', 'web', 1))
  await submit(
    { op: 'service.ensured', name: 'web', ensured: { digests: ['d'], replicas: 1 } },
    { op: 'events.add', events: [{ kind: 'task', action: 'failed', name: 'web.1', detail: '', lines: ['x'] }] },
  )
  const restored = await tablesFromChunks(store.snapshot())
  const rowsOf = (source: Pick<Store, 'rows'>) => [...source.rows()].filter(({ kind }) => kind !== 'cluster')
  t.strictSame(rowsOf(restored), rowsOf(store))
  t.match([...restored.keyLifetimes.expiring()], [{ key: 'a' }])
  t.equal(restored.events.newest, 3)
})

t.test('a refused command, or a cluster below level 3, records no event', async (t) => {
  const [old, now] = [await open(2), await open()]
  await old.submit(...node('node00000001'))
  t.strictSame(eventsOf(old.store), [])
  await t.rejects(now.submit(...node('node00000001'), put('')))
  t.strictSame(eventsOf(now.store), ['cluster00001 created'])
})

t.test('the events of a flapping node do not evict other kinds of event', async (t) => {
  const { store, submit } = await open()
  await submit(...node('node00000001', 'n1'))
  for (let n = 0; n < 600; n++)
    await submit({ op: 'node.status', id: 'node00000001', state: n % 2 ? 'ready' : 'down', message: '' })
  t.equal(eventsOf(store).length, 1 + eventsRetained.nodes)
  t.strictSame(eventsOf(store).slice(0, 3), ['cluster00001 created', 'n1 lost', 'n1 found'])
})

t.test('a thousand failures cost one command, even if their node stops answering', async (t) => {
  const deps = await open()
  const { store, submit, pass, log } = deps
  const tasks = Array.from({ length: 1_000 }, (_, at) => at + 1)
  await submit(...node('node00000001'), ...service('service00001', 'web', 1_000), {
    op: 'tasks.assign',
    tasks,
    nodes: tasks.map(() => 'node00000001'),
  })
  async function* agentLogs() {
    yield { stream: 'stderr' as const, at: new Date(0), text: 'x'.repeat(9_000) }
    await new Promise(() => undefined)
  }
  const controller = new EventRecorder({ ...deps, node: 'node00000001', term: 1, agentLogs }).loop
  controller.start()
  await pass(0)
  await submit({ op: 'tasks.observe', updates: tasks.map((task) => ({ task, state: 'failed', message: 'exit code 1' })) })
  const before = log.length
  await pass(2_000)
  t.equal(log.length, before + 1)
  // Only the first three failures get their own event with log lines. The rest are summarised.
  t.match([...store.view().events.values()].slice(-2), [
    { name: 'web.3', lines: [/^x{299}…$/] },
    { name: 'web.*', detail: '997 more' },
  ])
  await controller.stop()
})

/**
 * Tests `Store`, the Raft state machine that holds the cluster state on each manager. Its tables are in memory. It writes only
 * its applied index to storage, and reads that back as `reachedIndex`.
 *
 * `openHarness` opens a store with a manual clock whose commands commit at once. `found` bootstraps the cluster, and `put` and
 * `service` build operations.
 */
import { join } from 'node:path'
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { seededRandom } from '../../../../lib/base/random.js'
import { makeKey } from '../../../../lib/base/storage/keyspace.js'
import { LevelStorage } from '../../../../lib/base/storage/level-storage.js'
import { MemoryStorage } from '../../../../lib/base/storage/memory-storage.js'
import type { Storage } from '../../../../lib/base/storage/storage.js'
import { encode } from '../../../../lib/base/wire/codec.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { Service } from '../../../../lib/model/spec/service.js'
import { encodeCommand } from '../../../../lib/protocol/store/command-codec.js'
import { snapshotChunks } from '../../../../lib/protocol/store/snapshot.js'
import { type Propose, Store } from '../../../../lib/protocol/store/store.js'
import type { Tables } from '../../../../lib/protocol/store/tables.js'
import { transact } from '../../../../lib/protocol/store/transaction.js'
import { command } from './commands.js'
import { found, openHarness, put, service } from './harness.js'

const storeOptions = { clock: new ManualClock(), random: seededRandom(9) }

function bytesOf(store: Store): Buffer {
  return Buffer.concat([...snapshotChunks(store.view() as Tables)])
}

t.test('submit returns the version, or throws a refusal with its code', async (t) => {
  const { store, submit } = await openHarness()
  t.equal(await submit(found), 1)
  t.equal(await submit(...service('service00001', 'web', 2)), 2)
  await t.rejects(submit(...service('service00002', 'web', 1)), {
    name: 'SkeinError',
    code: 'ERR_SKEIN_ALREADY_EXISTS',
    detail: { kind: 'service', name: 'web' },
  })
  t.equal(store.view().taskCount(), 2)
  t.equal(await submit(), 3, 'an empty submit succeeds')
  t.equal(store.view().cluster?.createdAtMs, 1_000_000, 'stamped with the wall clock of the proposer')
  const follower = await Store.open(storeOptions)
  await t.rejects(follower.submit([put('k')], { by: 'client' }), { code: 'ERR_SKEIN_NOT_LEADER' })
})

t.test('the same request id is applied once', async (t) => {
  const { store, log } = await openHarness()
  const options = { by: 'client', requestId: 'mine' }
  const first = await store.submit([put('k', 'a')], options)
  t.same(await store.submit([put('k', 'b')], options), first)
  t.equal(log.length, 2)
  t.equal(Buffer.from(store.view().key('k')?.value ?? []).toString(), 'a')
})

t.test('a malformed entry is refused and still advances the applied index', async (t) => {
  const store = await Store.open(storeOptions)
  t.match(store.apply(encode({ hello: 1 }), { index: 4 }), { ok: false, code: 'ERR_SKEIN_BAD_MESSAGE' })
  t.equal(store.appliedIndex, 4)
  store.applied(6)
  t.equal(store.appliedIndex, 6, 'entries of raft itself count too')
  t.throws(() => store.apply(encodeCommand(command('r', [put('k')])), { index: 6 }), { name: 'SkeinBug' })
})

t.test('a store opens empty, reads its applied index, and deletes rows of earlier releases', async (t) => {
  const dir = join(t.testdir(), 'state')
  const storage = await LevelStorage.open(dir)
  const old = Array.from({ length: 1_200 }, (_, at) => makeKey('store', 'row', 7, `key${at}`))
  await storage.batch(
    [...old, makeKey('store', 'applied')].map((key) => ({ type: 'put', key, value: encode(3) })),
    { sync: false },
  )
  const { store, clock, submit } = await openHarness({ storage })
  t.equal(store.reachedIndex, 0)
  await submit(found, put('k'))
  clock.advance(50)
  await submit(put('l'))
  await store.close()
  t.equal(await store.ended, undefined)
  await storage.close()

  const reopened = await LevelStorage.open(dir)
  t.teardown(() => reopened.close())
  const again = await Store.open({ ...storeOptions, storage: reopened })
  t.same([again.appliedIndex, again.reachedIndex], [0, 2])
  const keys = []
  for await (const { key } of reopened.range({})) keys.push(key)
  t.same(keys.length, 1)
  await reopened.batch([{ type: 'put', key: keys[0] as Uint8Array, value: encode([2, 9]) }], { sync: false })
  t.equal((await Store.open({ ...storeOptions, storage: reopened })).reachedIndex, 0, 'a corrupt stored index is ignored')
})

t.test('the applied index is written after a short delay, once for several entries', async (t) => {
  const storage = new RecordingStorage()
  const { store, clock, submit } = await openHarness({ storage })
  await submit(put('a'))
  await submit(put('b'))
  t.same(storage.batches, [], 'nothing is written before the delay')
  clock.advance(50)
  await storage.settled()
  t.equal(storage.batches.length, 1)
  await submit(put('c'))
  clock.advance(50)
  await storage.settled()
  t.equal(storage.batches.length, 2)
  await store.close()
  t.equal(storage.batches.length, 2)
})

t.test('under continuous writes the applied index is stored every 50 ms', async (t) => {
  const storage = new RecordingStorage()
  const { store, clock, submit } = await openHarness({ storage })
  for (let count = 0; count < 200; count++) {
    await submit(put('a'))
    clock.advance(50)
    await storage.settled()
  }
  t.equal(storage.batches.length, 200)
  t.equal((await openHarness({ storage })).store.reachedIndex, store.appliedIndex)
})

t.test('a failed write is reported through ended, and closing still works', async (t) => {
  const storage = new RecordingStorage()
  const { store, clock, submit } = await openHarness({ storage })
  const broken = new SkeinError('ERR_SKEIN_STORAGE', 'disk full', { file: 'x' })
  storage.failure = broken
  await submit(put('a'))
  clock.advance(50)
  t.equal(await store.ended, broken)
  await submit(put('b'))
  await store.close()
  t.equal(clock.pending, 0)
})

t.test('a restore replaces tables and watchers; a damaged snapshot changes nothing', async (t) => {
  const source = await openHarness()
  await source.submit(found, ...service('service00001', 'web', 2))
  const storage = new MemoryStorage()
  const { store, submit } = await openHarness({ storage })
  await submit(put('old'))
  const notifications: unknown[] = []
  store.onChange((changes, version) => notifications.push([changes.length, version]))
  const watch = store.watch()[Symbol.asyncIterator]()
  t.match((await watch.next()).value, { type: 'mark', version: 1 })

  const before = bytesOf(store)
  const taskCount = [...source.store.view().tasks()].length
  t.equal(taskCount, 2)
  async function* truncatedSnapshot() {
    for await (const chunk of source.store.snapshot()) yield chunk.subarray(0, chunk.length - 1)
  }
  await t.rejects(store.restore(truncatedSnapshot(), { index: 20 }), { code: 'ERR_SKEIN_BAD_MESSAGE' })
  await t.rejects(store.restore(source.store.snapshot(), { index: 0 }), { code: 'ERR_SKEIN_BAD_MESSAGE' })
  t.same(bytesOf(store), before)

  await store.restore(source.store.snapshot(), { index: 20 })
  t.equal(store.appliedIndex, 20)
  t.equal(store.view().key('old'), undefined)
  t.equal(store.view().serviceByName('web')?.id, 'service00001')
  t.same(notifications, [[0, 20]])
  t.match((await watch.next()).value, { type: 'resync', version: 20 })
  await submit(put('new'))
  await store.close()

  t.equal((await Store.open({ ...storeOptions, storage })).reachedIndex, 21)
})

t.test('listeners receive each batch once, until they unsubscribe', async (t) => {
  const { store } = await openHarness()
  const notifications: [string[], number][] = []
  const stop = store.onChange((changes, version) =>
    notifications.push([changes.map((change) => `${change.type} ${change.kind} ${change.version}`), version]),
  )
  for (const [at, key] of ['a', 'b'].entries()) store.apply(encodeCommand(command(key, [put(key)])), { index: at + 1 })
  t.same(notifications, [], 'not before the batch is whole')
  store.applied(2)
  store.applied(3)
  t.same(notifications, [[['set kv 1', 'set kv 2'], 2]])
  stop()
  store.apply(encodeCommand(command('c', [put('c')])), { index: 4 })
  store.applied(4)
  t.equal(notifications.length, 1)
})

t.test(
  'a transaction is one command, tries again on a conflict when asked, and submits nothing when its work throws',
  async (t) => {
    const { store, submit, log } = await openHarness()
    await submit(put('n', '0'))
    let shouldConflict = true
    const increment = (retriesMax: number) =>
      transact(
        {
          view: () => store.view(),
          submit: async (ops, options) => {
            // A competing write wins the first attempt.
            if (shouldConflict) await submit(put('n', '10'))
            shouldConflict = false
            return store.submit(ops, options)
          },
        },
        ({ view, add }) => {
          const { value, version } = view.key('n') as { value: Uint8Array; version: number }
          const next = String(Number(Buffer.from(value).toString()) + 1)
          add({ op: 'kv.put', key: 'n', value: Uint8Array.from(Buffer.from(next)), ifVersion: version }, put('seen', next))
          return next
        },
        { by: 'client', requestId: 'r', retriesMax },
      )
    await t.rejects(increment(0), { code: 'ERR_SKEIN_VERSION_CONFLICT' })
    shouldConflict = true
    t.match(await increment(1), { value: '11' })
    t.equal(Buffer.from(store.view().key('seen')?.value ?? []).toString(), '11')
    const before = log.length
    const failing = transact(
      store,
      ({ add }) => {
        add(put('x'))
        throw new Error('changed my mind')
      },
      { by: 'client' },
    )
    await t.rejects(failing, { message: 'changed my mind' })
    t.equal(log.length, before)
  },
)

/** Records batches, and fails on demand. */
class RecordingStorage extends MemoryStorage implements Storage {
  readonly batches: Parameters<Storage['batch']>[0][] = []
  failure: unknown
  override async batch(...args: Parameters<Storage['batch']>): Promise<void> {
    if (this.failure !== undefined) throw this.failure
    await super.batch(...args)
    this.batches.push(args[0])
  }
  /** Lets the writes that have begun finish. */
  async settled(): Promise<void> {
    for (let tick = 0; tick < 20; tick++) await new Promise(setImmediate)
  }
}

t.test('a barrier is an entry of its own, which comes after all that was proposed before it, and changes nothing', async (t) => {
  const { store, log } = await openHarness()
  void store.submit([put('k')], { by: 'client' })
  let changes = 0
  store.onChange(() => changes++)
  await store.barrier()
  t.same([log.length, store.appliedIndex, changes], [2, 2, 0])
})

t.test('the last of several concurrent updates wins, even if it equals the stored spec', async (t) => {
  // Proposals commit in order, after a delay.
  const propose: Propose = async (data) => {
    await new Promise(setImmediate)
    const index = store.appliedIndex + 1
    const outcome = store.apply(data, { index })
    store.applied(index)
    return outcome
  }
  const store: Store = await Store.open({ ...storeOptions, propose })
  const scale = (replicas: number) =>
    transact(
      store,
      ({ view, add }) => {
        const { id, spec, version } = view.serviceByName('web') as Service
        add({ op: 'service.update', id, spec: { ...spec, mode: { replicas } }, ifVersion: version })
      },
      { by: 'client', retriesMax: 2 },
    )
  await store.submit([found, { op: 'cluster.level', level: 2 }], { by: 'leader' })
  await store.submit(service('service00001', 'web', 3), { by: 'client' })
  await Promise.all([scale(5), scale(3)])
  t.match(store.view().serviceByName('web')?.spec, { mode: { replicas: 3 } })
  const { version } = store.view().serviceByName('web') as Service
  await scale(3)
  t.equal(store.view().serviceByName('web')?.version, version, 'an identical spec changes nothing')
})

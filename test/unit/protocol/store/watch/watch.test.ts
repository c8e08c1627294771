/**
 * Tests `store.watch`, the stream of changes to the cluster state. A `mark` event reports the version that the stream has
 * reached. A `resync` event means that changes were lost, so the reader must read the state again. A version is a log index, or a
 * fraction below it for all but the last change of a command.
 *
 * `openHarness` opens a store with a manual clock whose commands commit at once.
 */
import t from 'tap'
import { ManualClock } from '../../../../../lib/lab/testing/manual-clock.js'
import type { Store } from '../../../../../lib/protocol/store/store.js'
import type { RecordChange, StoreChange, WatchedRowKind } from '../../../../../lib/protocol/store/watch/changes.js'
import {
  backlogMax,
  markEveryMs,
  queuedMax,
  retainedMax,
  Watchers,
  watchBufferBytesMax,
} from '../../../../../lib/protocol/store/watch/watch.js'
import { found, node, openHarness, put, service } from '../harness.js'

type Iterator = AsyncIterator<StoreChange>

async function take(iterator: Iterator, count: number): Promise<string[]> {
  const taken: string[] = []
  while (taken.length < count) {
    const { value, done } = await iterator.next()
    if (done === true) return [...taken, 'end']
    taken.push(describe(value))
  }
  return taken
}

function describe(change: StoreChange): string {
  if (change.type === 'mark' || change.type === 'resync') return `${change.type} ${change.version}`
  const key = change.kind === 'kv' ? ` ${(change.type === 'set' ? change.object : change.was).key}` : ''
  return `${change.type} ${change.kind}${key} ${change.version}`
}

t.test('a watch starts with a mark, delivers changes in order with old values, and sends a mark every 10 s', async (t) => {
  const { store, clock, submit } = await openHarness()
  await submit(put('before'))
  const watch = store.watch()[Symbol.asyncIterator]()
  t.same(await take(watch, 1), ['mark 1'])
  await submit(put('a', '1'))
  await submit(put('a', '2'), { op: 'kv.delete', key: 'before' })
  t.match((await watch.next()).value, { type: 'set', kind: 'kv', version: 2, was: undefined })
  t.match((await watch.next()).value, { type: 'set', kind: 'kv', was: { version: 2 }, object: { version: 3 } })
  t.same(await take(watch, 1), ['removed kv before 3'])
  const next = take(watch, 1)
  clock.advance(markEveryMs)
  t.same(await next, ['mark 3'])
  await store.close()
  t.same(await take(watch, 1), ['end'])
  t.equal(clock.pending, 0, 'nothing is left behind')
})

t.test('a watch without since misses nothing between the call and its first read', async (t) => {
  const { store, submit } = await openHarness()
  const watch = store.watch()[Symbol.asyncIterator]()
  await submit(put('a'))
  t.same(await take(watch, 2), ['set kv a 1', 'mark 1'])
})

t.test('a watch resumes after the version in since', async (t) => {
  const { store, submit } = await openHarness()
  for (const key of ['a', 'b', 'c']) await submit(put(key))
  t.same(await take(store.watch({ since: 1 })[Symbol.asyncIterator](), 3), ['set kv b 2', 'set kv c 3', 'mark 3'])
  t.same(await take(store.watch({ since: 3 })[Symbol.asyncIterator](), 1), ['mark 3'])
})

/** Formats an event as type, kind, object and version: `set task 3 2.25`. */
function named(change: StoreChange): string {
  if (change.type === 'mark' || change.type === 'resync') return change.type
  const record = change.type === 'set' ? change.object : change.was
  const who = 'handle' in record ? record.handle : 'key' in record ? record.key : record.id
  return `${change.type} ${change.kind} ${who} ${change.version}`
}

/** Collects events up to the first mark, or a single resync. */
async function changesSince(store: Store, since: number, kinds?: readonly WatchedRowKind[]): Promise<StoreChange[]> {
  const reported: StoreChange[] = []
  for await (const change of store.watch({ since, ...(kinds && { kinds }) })) {
    if (change.type === 'mark') break
    reported.push(change)
    if (change.type === 'resync') break
  }
  return reported
}

t.test('a reader can resume after any change, on any replica, without gaps or duplicates', async (t) => {
  const first = await openHarness()
  const { log, submit } = first
  await submit(found, ...node('node00000002'), ...node('node00000001'))
  await submit(...service('service00002', 'api', 3), ...service('service00001', 'web', 4))
  await submit({ op: 'tasks.assign', tasks: [7, 2, 5, 1], nodes: Array.from({ length: 4 }, () => 'node00000002') })
  const restoredAt = log.length
  const chunks = first.store.snapshot()
  const restored = await openHarness()
  await restored.store.restore(chunks, { index: restoredAt })
  await submit({ op: 'tasks.remove', tasks: [6] }, put('a'), { op: 'node.remove', id: 'node00000002' }, put('b'), put('a', '2'))
  await submit(put('c'))
  await submit({ op: 'service.remove', id: 'service00001' }, { op: 'service.remove', id: 'service00002' })

  const second = await openHarness()
  for (const [{ store }, from] of [[second, 0] as const, [restored, restoredAt] as const]) {
    for (const [at, command] of log.entries()) if (at >= from) store.apply(command, { index: at + 1 })
    store.applied(log.length)
  }
  for (const kinds of [undefined, ['task'], ['node', 'kv'], ['service']] as const) {
    const all = await changesSince(first.store, 0, kinds)
    t.ok(all.length > 2)
    for (const [at, { version }] of all.entries()) {
      const rest = all.slice(at + 1).map(named)
      const reported = async (store: Store) => (await changesSince(store, version, kinds)).map(named)
      t.same(await reported(second.store), rest, `${kinds} after ${version}`)
      t.same(await reported(restored.store), version < restoredAt ? ['resync'] : rest, `restored, ${kinds} after ${version}`)
    }
  }
})

t.test('a command’s last delivered change has the command’s version, and earlier changes have lower versions', async (t) => {
  const { store, submit } = await openHarness()
  await submit(put('a'), ...node('node00000001'), put('b'), ...node('node00000002'))
  const versions = async (kinds?: readonly WatchedRowKind[]) =>
    (await changesSince(store, 0, kinds)).map(({ version }) => version)
  t.same(await versions(), [0.125, 0.25, 0.375, 1])
  t.same(await versions(['kv']), [0.125, 1])
  t.same((await versions()).map(Math.round), [0, 0, 0, 1], 'a rounded version repeats changes but loses none')
})

t.test('a replica behind its reader sends no duplicates, and sends a resync if it stays behind', async (t) => {
  const { store, clock, submit } = await openHarness()
  await submit(put('a'))
  const watch = store.watch({ since: 1.25 })[Symbol.asyncIterator]()
  t.same(await take(watch, 1), ['mark 1.25'])
  await submit(put('b'), put('c'))
  await submit(put('d'))
  t.same(await take(watch, 2), ['set kv c 2', 'set kv d 3'])

  const foreign = store.watch({ since: 1_000 })[Symbol.asyncIterator]()
  t.same(await take(foreign, 1), ['mark 1000'])
  clock.advance(markEveryMs)
  t.same(await take(foreign, 1), ['resync 3'])
  await submit(put('e'))
  t.same(await take(foreign, 1), ['set kv e 4'])
  await store.close()
})

t.test('a watch delivers only the requested kinds', async (t) => {
  const { store, submit } = await openHarness()
  const watch = store.watch({ kinds: ['node'], since: 0 })[Symbol.asyncIterator]()
  await submit(put('a'))
  await submit(...node('node00000001'))
  t.same(await take(watch, 2), ['set node 2', 'mark 2'])
})

t.test('a watch ends when its signal fires, even while it waits', async (t) => {
  const { store, clock } = await openHarness()
  const abort = new AbortController()
  const watch = store.watch({ signal: abort.signal })[Symbol.asyncIterator]()
  await take(watch, 1)
  const next = watch.next()
  abort.abort()
  t.same(await next, { value: undefined, done: true })
  t.equal(clock.pending, 0)
})

t.test('a reader that is too slow gets one resync instead of what it lost, then goes on', async (t) => {
  const { store, submit } = await openHarness()
  const watch = store.watch()[Symbol.asyncIterator]()
  t.same(await take(watch, 1), ['mark 0'])
  const many = Array.from({ length: queuedMax + 1 }, (_, index) => put(`k${index}`))
  for (let at = 0; at < many.length; at += 1000) await submit(...many.slice(at, at + 1000))
  await submit(put('more'))
  const { version } = store.view()
  t.same(await take(watch, 1), [`resync ${version}`])
  await submit(put('after'))
  t.same(await take(watch, 1), [`set kv after ${version + 1}`])
})

t.test('each of many overlapping prefixes gets its own keys once', async (t) => {
  const { store, clock, submit } = await openHarness()
  const [prefixes, keys] = [
    ['', 'a', 'a/', 'a/1', 'a/1', 'a/12', 'b', 'node'],
    ['a', 'a/1', 'a/123', 'b/a', 'node'],
  ]
  const watches = prefixes.map((prefix) => store.watch({ kinds: ['kv'], prefix })[Symbol.asyncIterator]())
  const gone = store.watch({ kinds: ['kv'], prefix: 'c' })[Symbol.asyncIterator]()
  for (const watch of [...watches, gone]) await watch.next()
  await gone.return?.()
  for (const key of keys) await submit(put(key))
  clock.advance(markEveryMs)
  for (const [index, prefix] of prefixes.entries()) {
    const expected = keys.flatMap((key, at) => (key.startsWith(prefix) ? `set kv ${key} ${at + 1}` : []))
    t.same(await take(watches[index] as Iterator, expected.length + 1), [...expected, `mark ${keys.length}`], prefix)
  }
})

t.test('when many watches fall behind together, only those with more than their share get a resync', async (t) => {
  const { store, submit } = await openHarness()
  const open = (prefix: string) => store.watch({ kinds: ['kv'], prefix })[Symbol.asyncIterator]()
  const [quiet, busy] = [open('quiet'), Array.from({ length: backlogMax / 2_000 }, () => open('k'))]
  for (const watch of [quiet, ...busy]) await watch.next()
  for (let batch = 0; batch < 2; batch++) await submit(...Array.from({ length: 1_000 }, (_, index) => put(`k${batch}/${index}`)))
  await submit(put('quiet'), put('k'))
  t.match(await take(quiet, 1), ['set kv quiet'])
  t.match(await take(busy[0] as Iterator, 1), ['resync'])
})

t.test('a version older than what is retained is answered with a resync, and one just within it is not', async (t) => {
  const clock = new ManualClock()
  const watchers = new Watchers(clock, 100)
  const change = (version: number) => ({
    type: 'set' as const,
    kind: 'kv' as const,
    version,
    object: { key: 'k', value: new Uint8Array(), version },
    was: undefined,
  })
  t.same(await take(watchers.watch({ since: 99 })[Symbol.asyncIterator](), 1), ['resync 100'], 'before this store was opened')
  for (let version = 101; version <= 101 + 2 * retainedMax; version++) watchers.publish([change(version)], version)
  const last = watchers.version
  t.same(await take(watchers.watch({ since: last - retainedMax })[Symbol.asyncIterator](), 1), [
    `set kv k ${last - retainedMax + 1}`,
  ])
  t.same(await take(watchers.watch({ since: last - 1.05 * retainedMax - 1 })[Symbol.asyncIterator](), 1), [`resync ${last}`])
})

t.test('a watch releases its resources when the reader returns', async (t) => {
  const { store, clock, submit } = await openHarness()
  await submit(put('a'))
  for await (const change of store.watch({ since: 0 })) {
    t.equal(change.type, 'set')
    break
  }
  t.equal(clock.pending, 0)
})

t.test('an abandoned watch ends when its signal fires or the store closes', async (t) => {
  const { store, clock } = await openHarness()
  const before = clock.pending
  const abort = new AbortController()
  await take(store.watch({ signal: abort.signal })[Symbol.asyncIterator](), 1)
  abort.abort()
  t.equal(clock.pending, before, 'its timer is gone with the signal')
  await take(store.watch()[Symbol.asyncIterator](), 1)
  await store.close()
  t.equal(clock.pending, 0, 'and with the store')
})

t.test('buffered values are limited in bytes, and a reader that overflows gets a resync', async (t) => {
  const watchers = new Watchers(new ManualClock(), 0)
  const value = new Uint8Array(1024 * 1024)
  const change = (version: number): RecordChange => {
    const object = { key: 'k', value, version }
    return { type: 'set', kind: 'kv', version, object, was: object } as unknown as RecordChange
  }
  const slow = watchers.watch()[Symbol.asyncIterator]()
  await slow.next()
  // Each change counts as 2 MiB: the old value and the new value.
  const fitting = watchBufferBytesMax / (2 * value.length)
  for (let version = 1; version <= fitting; version++) watchers.publish([change(version)], version)
  t.same(await take(slow, 1), ['set kv k 1'], 'changes within the limit are kept')
  for (let version = fitting + 1; version <= 100; version++) watchers.publish([change(version)], version)
  t.same(await take(slow, 1), ['resync 100'])
  t.same(await take(watchers.watch({ since: 99 })[Symbol.asyncIterator](), 1), ['set kv k 100'])
  t.same(await take(watchers.watch({ since: 100 - 2 * fitting - 1 })[Symbol.asyncIterator](), 1), ['resync 100'])
})

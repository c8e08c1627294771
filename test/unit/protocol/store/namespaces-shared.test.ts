/**
 * Tests that namespaces are isolated and limited in the tables that they share: keys, leases, locks, state machines, watches and
 * events. A claim is a request, under a lease, for a lock or a duty (work that one process runs at a time). A ticket is its id.
 *
 * `openHarness` opens a store whose commands commit at once, and `found` bootstraps the cluster.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { fairCap } from '../../../../lib/base/fair-cap.js'
import { rowsToBackUp } from '../../../../lib/features/backup/backup-rows.js'
import { leaseId } from '../../../../lib/model/apps/lease.js'
import { eventsRetained, tenantsEventLinesMax } from '../../../../lib/model/event.js'
import { inNamespace } from '../../../../lib/model/tenants/namespace.js'
import type { Quota } from '../../../../lib/model/tenants/quota.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { EventTable } from '../../../../lib/protocol/store/resources/event/table.js'
import { snapshotChunks, tablesFromChunks } from '../../../../lib/protocol/store/snapshot.js'
import type { Tables } from '../../../../lib/protocol/store/tables.js'
import { ChangeWindows, retainedMax, tenantWindowsBytesMax } from '../../../../lib/protocol/store/watch/change-windows.js'
import type { RecordChange } from '../../../../lib/protocol/store/watch/changes.js'
import { found, openHarness, put } from './harness.js'

const wallMs = 0
const sessionInvalid = { code: 'ERR_SKEIN_SESSION_INVALID' }
const overQuota = (quota: string, limit: number, used: number) => ({
  code: 'ERR_SKEIN_OVER_QUOTA',
  detail: { quota, limit, used },
})

async function open(quota: Quota = {}) {
  const harness = await openHarness()
  const create = (name: string) =>
    harness.submit({ op: 'namespace.create', id: `${name}${harness.log.length}`, name, labels: {}, settings: { quota } })
  await harness.submit(found, { op: 'cluster.level', level: 5 })
  for (const name of ['shop', 'shop-2']) await create(name)
  const inside = (namespace: string) => {
    const submit = (...ops: Op[]) => harness.submit(...ops.map((op) => ({ ...op, ...inNamespace(namespace) })))
    return {
      submit,
      keys: (prefix = '') =>
        Array.from(harness.store.view().keys(prefix, undefined, namespace), ({ key, value }) => `${key}=${Buffer.from(value)}`),
      lease: async () =>
        leaseId('n', await submit({ op: 'lease.open', wallMs, nonce: 'n', node: 'c', epoch: 0, address: '', ttlMs: 1_000 })),
      requestClaim: (lease: string, ticket: string, name: string, kind: 'lock' | 'singleton' = 'lock') =>
        submit({ op: 'claim.ask', wallMs, ticket, lease, name, kind, ifFree: true }),
      drop: (ticket: string) => submit({ op: 'claim.drop', wallMs, ticket }),
    }
  }
  return { ...harness, create, inside, view: () => harness.store.view() as Tables }
}

async function restored(tables: Tables): Promise<Tables> {
  async function* chunks() {
    yield* snapshotChunks(tables)
  }
  return await tablesFromChunks(chunks())
}

t.test('no key reaches another namespace, whatever its text, also after a snapshot', async (t) => {
  const names = ['default', 'shop', 'shop-2'] as const
  const key = fc
    .array(fc.constantFrom('shop', '/', '-2', '\0', '\x01', 'a'), { minLength: 1, maxLength: 3 })
    .map((parts) => parts.join(''))
  const steps = fc.array(fc.tuple(fc.constantFrom(...names), key, fc.boolean()), { maxLength: 30 })
  const property = fc.property(steps, async (steps) => {
    const { inside, view } = await open()
    const model = new Map(names.map((name) => [name, new Set<string>()]))
    for (const [name, key, isPut] of steps) {
      await inside(name).submit(isPut ? put(key, name) : { op: 'kv.delete', key })
      model.get(name)?.[isPut ? 'add' : 'delete'](key)
    }
    const copy = await restored(view())
    return names.every((name) => {
      const wanted = [...(model.get(name) ?? [])].sort().map((key) => `${key}=${name}`)
      return inside(name).keys().join() === wanted.join() && copy.keyUse.keys.of(name) === wanted.length
    })
  })
  await t.resolves(fc.assert(property, { numRuns: 40, seed: 1 }))
})

t.test('a lease or a ticket is useless in another namespace', async (t) => {
  const { inside, view } = await open()
  const shop = inside('shop')
  const lease = await shop.lease()
  await shop.requestClaim(lease, 't', 'x')
  for (const other of [inside('default'), inside('shop-2')]) {
    await t.rejects(other.requestClaim(lease, 'u', 'y'), sessionInvalid)
    await t.rejects(other.submit(put('k'), { op: 'kv.lifetime', key: 'k', lease }), sessionInvalid)
    await other.drop('t')
    await other.submit({ op: 'lease.end', wallMs, lease })
    await other.requestClaim(await other.lease(), 't', 'x')
  }
  for (const tables of [view(), await restored(view())])
    for (const name of ['default', 'shop', 'shop-2'])
      t.match([...tables.leases.claimsIn(name)], { length: 1, 0: { name: 'x', fence: Number } })
  await t.rejects(shop.requestClaim(lease, 'u', 'x'), { message: /^lock x: held by c/ })
})

t.test('keys expire and end with their lease in each namespace, and a backup holds the others', async (t) => {
  const { inside, view, clock, submit } = await open()
  const [shop, other] = [inside('shop'), inside('shop-2')]
  const lease = await shop.lease()
  for (const each of [shop, other]) await each.submit(put('a'), { op: 'kv.lifetime', key: 'a', ttlMs: 5 }, put('b'))
  await shop.submit({ op: 'kv.lifetime', key: 'b', lease })
  const retained = [...rowsToBackUp(view().rows(), () => new Uint8Array())].filter(({ kind }) => kind === 'tenantKey')
  t.strictSame(
    retained.map(({ key }) => key),
    ['shop-2/a', 'shop-2/b', 'shop/a'],
  )
  clock.advance(10)
  await submit({ op: 'kv.expire', count: 10 })
  await shop.submit({ op: 'lease.end', wallMs, lease })
  t.strictSame([shop.keys(), other.keys()], [[], ['b=v']])
})

t.test('each quota refuses with its numbers, and only in its namespace', async (t) => {
  const { inside, submit, view } = await open({
    keys: 2,
    keyBytes: 10,
    leases: 1,
    locks: 2,
    duties: 1,
    machines: 1,
    machineBytes: 100,
  })
  for (const name of ['shop', 'shop-2']) {
    const each = inside(name)
    await each.submit(put('a', '12345'))
    await t.rejects(each.submit(put('b'), put('c')), overQuota('keys', 2, 2))
    await t.rejects(each.submit(put('b', '1234')), overQuota('keyBytes', 10, 6))
    t.strictSame(each.keys(), ['a=12345'])
    const lease = await each.lease()
    await t.rejects(each.lease(), overQuota('leases', 1, 1))
    await each.requestClaim(lease, '1', 'one', 'singleton')
    await t.rejects(each.requestClaim(lease, '2', 'two', 'singleton'), overQuota('duties', 1, 1))
    await each.drop('1')
    await each.requestClaim(lease, '2', 'two', 'singleton')
    t.match(
      [...view().leases.dutiesIn(name)],
      { length: 1, 0: { name: 'two' } },
      'the record of the finished duty is evicted to make room',
    )
    await each.requestClaim(lease, '3', 'x')
    await t.rejects(each.requestClaim(lease, '4', 'y'), overQuota('locks', 2, 2))
    const append: Op = { op: 'machine.append', name: `${name}/m`, data: new Uint8Array(6) }
    await submit({ op: 'machine.open', name: `${name}/m` })
    await submit(append)
    await t.rejects(submit(append), { ...overQuota('machineBytes', 100, 70), message: /^machine m: / })
    await t.rejects(submit({ op: 'machine.open', name: `${name}/n` }), overQuota('machines', 1, 1))
  }
})

t.test('operations need an existing namespace', async (t) => {
  const ops: Op[] = [
    { op: 'kv.delete', key: 'k', namespace: 'none' },
    { op: 'lease.end', wallMs, lease: 'l', namespace: 'none' },
    { op: 'machine.open', name: 'none/m' },
  ]
  const { submit } = await open()
  for (const op of ops) {
    await t.rejects(submit(op), { code: 'ERR_SKEIN_NOT_FOUND', message: /^namespace none/ })
  }
})

t.test('a removal waits for keys, locks and machines, ends watches, and leaves nothing', async (t) => {
  const { inside, submit, view, create, store } = await open()
  const shop = inside('shop')
  const since = view().version
  const watch = store.watch({ visibility: { namespace: 'shop' }, kinds: ['kv'] })[Symbol.asyncIterator]()
  await watch.next()
  await shop.submit(put('k'))
  await shop.requestClaim(await shop.lease(), 't', 'work', 'singleton')
  await submit({ op: 'machine.open', name: 'shop/m' })
  const remove: Op = { op: 'namespace.remove', name: 'shop' }
  await t.rejects(submit(remove), { message: /keys: "k"; locks and duties: work; state machines: m\)/ })
  await shop.drop('t')
  await shop.submit({ op: 'kv.delete', key: 'k' })
  await submit({ op: 'machine.remove', name: 'shop/m' })
  await submit(remove)
  await submit({ op: 'events.add', events: [{ kind: 'task', action: 'failed', name: 'web.1', detail: '', namespace: 'shop' }] })
  t.notMatch(JSON.stringify([...view().rows()].filter(({ kind }) => kind !== 'request')), /"namespace":"shop"/)
  await create('shop')
  await shop.submit(put('new'))
  t.match(
    [await watch.next(), await watch.next(), await watch.next()],
    [{ value: { type: 'set' } }, { value: { type: 'removed' } }, { done: true }],
  )
  for await (const { type } of store.watch({ visibility: { namespace: 'shop' }, since })) {
    t.equal(type, 'resync')
    break
  }
})

t.test(
  'a flood of changes evicts none from the watch history of quiet namespaces, and the total history is bounded',
  async (t) => {
    const windows = new ChangeWindows(0)
    let version = 0
    const add = (namespace: string, value: Uint8Array): void => {
      const change: RecordChange = {
        type: 'set',
        kind: 'kv',
        version: ++version,
        object: { key: 'k', value, version },
        was: undefined,
      }
      windows.add(namespace, change)
    }
    const [small, large] = [new Uint8Array(1), new Uint8Array(2 ** 20)]
    for (const name of ['default', 'quiet']) add(name, small)
    for (let count = 0; count <= 2 * retainedMax; count++) add('loud', small)
    const before = version
    const names = Array.from({ length: 100 }, (_, at) => `n${at}`)
    for (const name of names) for (let count = 0; count < 10; count++) add(name, large)
    // `after` returns the changes since a version, or undefined if some have been evicted.
    t.strictSame(
      ['default', 'quiet', 'loud'].map((name) => windows.after(0, [name])?.length),
      [1, 1, undefined],
    )
    const full = names.filter((name) => windows.after(before, [name]) !== undefined)
    t.ok(full.length * 10 * large.length <= 2 * tenantWindowsBytesMax)
  },
)

t.test('a flood of events evicts none from quiet namespaces, and a restored table evicts the same ones', async (t) => {
  const [table, copy] = [new EventTable(), new EventTable()]
  const lines = Array.from({ length: 10 }, () => 'x')
  const add = (into: EventTable, namespace: string, kind: 'task' | 'service'): void => {
    const id = into.newest + 1
    into.put(String(id), {
      id,
      atMs: 0,
      by: '',
      kind,
      action: 'a',
      name: 'n',
      detail: '',
      ...(kind === 'task' && { lines }),
      ...inNamespace(namespace),
    })
  }
  const flood = (into: EventTable): void => {
    for (let count = 0; count < 20_000; count++) add(into, `n${count % 100}`, count % 7 === 0 ? 'service' : 'task')
  }
  for (const name of ['default', 'quiet']) add(table, name, 'service')
  for (let count = 0; count <= eventsRetained.changes; count++) add(table, 'loud', 'service')
  t.equal(table.valuesIn('loud').length, eventsRetained.changes)
  flood(table)
  for (const { key, record } of table.rows('event')) copy.put(key, record)
  for (const each of [table, copy]) flood(each)
  const [ids, idsOfCopy] = [table, copy].map((each) => Array.from(each.values(), ({ id }) => id).join())
  t.ok(ids === idsOfCopy)
  t.strictSame(
    ['default', 'quiet'].map((name) => table.valuesIn(name).length),
    [1, 1],
  )
  t.ok([...table.values()].reduce((sum, { lines = [] }) => sum + 1 + lines.length, 0) <= tenantsEventLinesMax + 12)
})

t.test('a fair cap is the largest under which the sizes fit', async (t) => {
  const property = fc.property(fc.array(fc.nat(50)), fc.nat(200), (sizes, total) => {
    const sumUnder = (cap: number): number => sizes.reduce((sum, size) => sum + Math.min(size, cap), 0)
    const cap = fairCap(sizes, total)
    return sumUnder(cap) <= total && (cap === Number.POSITIVE_INFINITY || sumUnder(cap + 1) > total)
  })
  await t.resolves(fc.assert(property, { seed: 1 }))
})

/**
 * Tests `TermCache`, the in-memory LRU cache that a leader keeps for its term. A "pass" is a single-use, expiring token that a
 * batch needs in order to set values. A "ticket" comes from `reserve`, and lets `fill` store a value only if the key was not
 * written meanwhile.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { TermCache } from '../../../../lib/features/cache/term-cache.js'
import type { CacheOp, KeyPage } from '../../../../lib/model/apps/cache.js'

const MiB = 1024 ** 2
const set = (key: string, sizeBytes = 1, ttlMs?: number): CacheOp => ({
  op: 'set',
  key,
  value: new Uint8Array(sizeBytes),
  ...(ttlMs && { ttlMs }),
})
const get = (key: string): CacheOp => ({ op: 'get', key })

/** `run` sends a batch with a fresh pass, and returns its results. `raw` sends a batch as given. `name` is the namespace. */
function open(cacheBytes = 64 * MiB) {
  const [cache, state] = [new TermCache('a'), { nowMs: 0, cacheBytes }]
  const raw = (batch: Parameters<TermCache['run']>[1], name = 'default') =>
    cache.run({ id: name, name }, batch, state.cacheBytes, state.nowMs)
  const pass = (name?: string) => ({ id: raw({ ops: [] }, name).pass as string, ageMsMax: 1_000 })
  const run = (ops: readonly CacheOp[], name?: string) => raw({ ops, pass: pass(name) }, name).results
  const usage = (name?: string) => cache.usage().find(({ namespace }) => namespace === name)
  return { cache, state, raw, pass, run, usage }
}

t.test('the least recently used entry is evicted first', async (t) => {
  const { run, usage } = open(3_500_000)
  run([set('a', MiB), set('b', MiB), set('c', MiB), get('a')])
  run([set('d', MiB)])
  t.strictSame(
    [...'abcd'].map((key) => run([get(key)])[0] !== null),
    [true, false, true, true],
  )
  t.has(usage(), { entries: 3, hits: 4, misses: 1, evictions: 1 })
})

t.test('the limit always holds, and no namespace within an equal share loses an entry', async (t) => {
  const names = ['a', 'b', 'c']
  const write = fc.tuple(fc.constantFrom(...names), fc.nat(30), fc.nat(9_000))
  await fc.assert(
    fc.property(fc.array(write, { maxLength: 200, size: 'max' }), (writes) => {
      const { run, usage } = open(60_000)
      return writes.every(([writer, key, size]) => {
        const modest = names.filter((name) => name !== writer && (usage(name)?.sizeBytes ?? 0) <= 20_000)
        const before = modest.map((name) => usage(name)?.entries)
        run([set(`${key}`, size)], writer)
        const total = names.reduce((sum, name) => sum + (usage(name)?.sizeBytes ?? 0), 0)
        return total <= 60_000 && modest.every((name, at) => usage(name)?.entries === before[at])
      })
    }),
  )
  t.pass()
})

t.test('a pass is valid for one batch, in its own namespace and on its own leader, until its deadline', async (t) => {
  const { raw, pass, state } = open()
  // Without a valid pass, the batch stops before the `set`, and so has only one result.
  const ops = [get('k'), set('k'), get('k')]
  const [used, late] = [pass(), pass()]
  t.equal(raw({ ops, pass: used }).results.length, 3)
  const rejected = { 'used up': used, 'of a namespace': pass('shop'), 'of a leader': { ...late, id: `b${late.id.slice(1)}` } }
  for (const [title, each] of Object.entries(rejected)) t.equal(raw({ ops, pass: each }).results.length, 1, title)
  t.equal(raw({ ops }).results.length, 1, 'none')
  state.nowMs = 1_000
  t.equal(raw({ ops, pass: late }).results.length, 1, 'late')
})

t.test('every write invalidates a ticket, and a reserved key reads as missing', async (t) => {
  const reserve: CacheOp = { op: 'reserve', key: 'k' }
  const writes: CacheOp[] = [set('k'), { op: 'delete', key: 'k' }, { op: 'clear', prefix: '' }]
  for (const between of [get('k'), reserve, ...writes]) {
    const { run } = open()
    const ticket = run([reserve])[0] as string
    t.strictSame(run([get('k'), { op: 'keys', prefix: '' }]), [null, { keys: [] }])
    run([between])
    run([reserve])
    t.strictSame(run([{ op: 'fill', key: 'k', value: Uint8Array.of(1), ticket }]), [!writes.includes(between)], between.op)
  }
})

t.test('expired entries miss at once, and their memory is freed without a read', async (t) => {
  const { cache, run, state, usage } = open()
  run([set('read', 1, 100), set('unread', 1, 100), set('lasting')])
  state.nowMs = 99
  t.ok(run([get('read')])[0])
  state.nowMs = 100
  t.strictSame(run([get('read'), { op: 'keys', prefix: '' }]), [null, { keys: ['lasting'] }])
  // `tidy` is the periodic cleanup. It takes a test of whether a namespace still exists, the memory limit and the time.
  cache.tidy(() => true, MiB, 100)
  t.has(usage(), { entries: 1, evictions: 0 })
  cache.tidy(() => false, MiB, 100)
  t.strictSame(cache.usage(), [])
})

t.test('the work of one batch is bounded', async (t) => {
  const { cache, run, usage } = open()
  run(Array.from({ length: 25_000 }, (_, at) => set(`k${at}`)))
  const listed: string[] = []
  for (let page: KeyPage | undefined; page === undefined || page.next;) {
    page = run([{ op: 'keys', prefix: 'k', ...(page?.next && { cursor: page.next }) }])[0] as KeyPage
    listed.push(...page.keys)
    run(page.keys.flatMap((key) => [{ op: 'delete', key }, set(key)]))
  }
  t.strictSame([listed.length, new Set(listed).size], [25_000, 25_000], 'a listing ends although its keys are written again')
  const clear: CacheOp = { op: 'clear', prefix: 'k' }
  // A `clear` ends its batch, and returns true if it must be repeated for the remaining keys.
  t.strictSame([run([clear, clear]), run([clear]), usage()?.sizeBytes], [[true], [false], 0])
  run(Array.from({ length: 40 }, (_, at) => set(`${at}`, MiB)))
  t.equal(run([get('1'), get('2')]).length, 1, 'a batch ends once its response reaches the size limit')
  // Each cleanup evicts about 16 MiB at most.
  const sizes = [1, 2, 3].map(() => {
    cache.tidy(() => true, 2 * MiB, 0)
    return usage()?.entries
  })
  t.strictSame(sizes, [24, 8, 1], 'a lower limit is reached in steps')
})

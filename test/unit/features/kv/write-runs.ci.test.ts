/**
 * Tests batched writes, which the store proposes as one "run". Writes with consecutive request ids (`p~0`, `p~1`…) share one row in
 * the table for deduplicating retries. Each write must still behave like a command of its own.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { minimumLevel } from '../../../../lib/base/version.js'
import { encode } from '../../../../lib/base/wire/codec.js'
import { kvWriteHandlers } from '../../../../lib/features/kv/writes.js'
import { numberedId, numberedIds, readNumberedId } from '../../../../lib/model/apps/numbered-id.js'
import { fingerprintsOf } from '../../../../lib/protocol/contract/fingerprint.js'
import { decodeCommand } from '../../../../lib/protocol/store/command-codec.js'
import { footprintOf, overheadBytes } from '../../../../lib/protocol/store/footprint.js'
import { requestsRetained } from '../../../../lib/protocol/store/resources/request/rows.js'
import type { Store } from '../../../../lib/protocol/store/store.js'
import { found, newestLevel, openHarness } from '../../protocol/store/harness.js'

type Write = readonly [id: string, method: string, params: object]

const context = { namespace: 'default', principal: { role: 'app' }, requestId: 'call', deadlineMs: 1_000 } as never
const putOf = (id: string, key = id): Write => [id, 'kv.put', { key, value: Buffer.from(id) }]
const incrementOf = (id: string, key: string): Write => [id, 'kv.increment', { key, by: 1 }]
const putsOf = (prefix: string, count: number, from = 0) =>
  Array.from({ length: count }, (_, at) => putOf(numberedId(prefix, from + at)))
const requestRows = (store: Store) => [...store.rows()].filter(({ kind }) => kind === 'request').length

/**
 * Opens a real store, and bootstraps a cluster (`found`). `submit` returns each write's result or error code. A version is a Raft
 * log index, and every write uses one up, even a retry.
 */
async function open(level = newestLevel) {
  const harness = await openHarness()
  await harness.submit(found, level)
  const handlers = kvWriteHandlers(harness.store)
  const submit = async (writes: readonly Write[]) =>
    (await handlers['kv.writes']({ writes }, context)).map((each) => (each as { code?: string } | null)?.code ?? each)
  return { ...harness, submit, handlers }
}

t.test('a run has one row, and each put its own version and change', async (t) => {
  const { store, submit } = await open()
  const [before, rows, versions] = [store.appliedIndex, requestRows(store), [] as number[]]
  store.onChange((changes) => versions.push(...changes.map(({ version }) => version)))
  const expected = [1, 2, 3].map((each) => before + each)
  t.same(await submit([putOf('p~0', 'a'), putOf('p~1', 'b'), putOf('p~2', 'a')]), expected)
  t.same(versions, expected)
  t.equal(requestRows(store), rows + 1)
  t.same(await submit([putOf('p~1', 'b')]), [before + 2], 'a retry alone finds its outcome')
  t.same(await submit(putsOf('', 2)), [before + 5, before + 6], 'ids without a prefix are no series')
  t.same(await submit([putOf('p~1', 'c')]), ['ERR_SKEIN_INVALID_OPTION'], 'another call with its id is refused')
})

t.test('outcomes and keys equal those without runs, across refusals, retries and snapshots', async (t) => {
  const value = Buffer.from('7')
  const kinds: readonly ((key: string) => readonly [string, object])[] = [
    (key) => ['kv.put', { key, value }],
    (key) => ['kv.put', { key, value: Buffer.from('text'), ifVersion: 'absent' }],
    (key) => ['kv.increment', { key, by: -2 }],
    (key) => ['kv.count', { key, by: 2, max: 8, ttlMs: 1_000 }],
    (key) => ['kv.transaction', { checks: [], writes: [{ key, value, ttlMs: 1_000 }] }],
    (key) => ['kv.delete', { key }],
  ]
  const call = fc.record({
    prefix: fc.constantFrom('p', 'q'),
    from: fc.nat(10),
    writes: fc.array(fc.tuple(fc.constantFrom(...kinds), fc.constantFrom('a', 'a', 'b', ''), fc.constantFrom(0, 0, 0, 1))),
  })
  const property = fc.asyncProperty(fc.array(fc.tuple(call, fc.boolean())), async (calls) => {
    const [together, apart] = [await open(), await open()]
    // A write that is sent alone forms no run.
    const submitEach = async (puts: readonly Write[]) => (await Promise.all(puts.map((put) => apart.submit([put])))).flat()
    const sides = [together, { ...apart, submit: submitEach }]
    for (const [{ prefix, from, writes }, restarts] of calls) {
      // With `back`, a write repeats the id of the one before.
      const puts = writes.map(([kind, key, back], at): Write => [numberedId(prefix, 1 + from + at - back), ...kind(key)])
      const seen = []
      for (const { store, submit } of sides) {
        if (restarts) await store.restore(store.snapshot(), { index: store.appliedIndex })
        seen.push(
          JSON.stringify([await submit(puts), [...store.view().keys('')]], (name, field) =>
            name === 'expiresAtMs' ? undefined : field,
          ),
        )
      }
      if (seen[0] !== seen[1]) return false
    }
    return true
  })
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 100 }))
})

t.test('a retry completes a run that a new leader has cut short, and gets the first sums', async (t) => {
  const [leader, { store, submit }] = [await open(), await open()]
  const writes = [0, 1, 2, 3].map((at) => incrementOf(numberedId('p', at), 'n'))
  await leader.submit(writes)
  // A run has one log entry for each write. Only the first two are applied before the leader changes.
  const [first, second] = leader.log.slice(-4) as [Uint8Array, Uint8Array]
  const index = store.appliedIndex + 1
  store.apply(first, { index })
  store.apply(second, { index: index + 1 })
  store.applied(index + 2) // the new leader's empty entry
  await store.restore(store.snapshot(), { index: index + 2 })
  t.match(store.apply(second, { index: index + 3 }), { code: 'ERR_SKEIN_BAD_MESSAGE' }, 'the run does not go on')
  t.same(await submit([incrementOf('other', 'n')]), [3])
  t.same(await submit(writes), [1, 2, 4, 5])
})

t.test('a run of puts from 0.10.0 replays, and its retry applies nothing', async (t) => {
  const { store, handlers } = await open({ op: 'cluster.level', level: minimumLevel })
  const puts = ['a', 'b'].map((key, at) => [numberedId('p', at), key, Buffer.from(key)] as const)
  const fingerprints = puts.map(([, key, value]) => fingerprintsOf('kv.put', { key, value })[0])
  const [index, rows] = [store.appliedIndex + 1, requestRows(store)]
  store.apply(encode([0, 'p', 1, 'client', fingerprints, ['a', 'b'], puts.map(([, , value]) => value)]), { index })
  store.apply(encode(null), { index: index + 1 })
  t.equal(requestRows(store), rows + 1)
  t.same(await handlers['kv.puts']({ puts }, context), [index, index + 1])
})

t.test('at the last feature level, a batch enters the log as ordinary commands', async (t) => {
  const { submit, log } = await open({ op: 'cluster.level', level: minimumLevel })
  const count: Write = ['p~1', 'kv.count', { key: 'n', by: 1, max: 5, ttlMs: 1_000 }]
  t.same(await submit([incrementOf('p~0', 'n'), count, incrementOf('p~2', 'n')]), [1, 'ERR_SKEIN_PRECONDITION', 2])
  t.same(
    log.slice(1).map((entry) => decodeCommand(entry).requestId),
    ['p~0', 'p~2'],
  )
})

t.test('near the memory limit, only the writes that do not fit are refused', async (t) => {
  const { store, submit } = await open()
  await submit([incrementOf('first', 'old')])
  const dataHeapBytesMax = footprintOf(store.view()).heapBytes + 1.5 * overheadBytes.key
  const plenty = 2 ** 40
  const memory = { heapLimitBytes: plenty, otherHeapBytes: 0, dataHeapBytesMax, memoryLimitBytes: plenty }
  store.memory.voters = () => [{ name: 'm1', memory }]
  const writes = ['new', 'newer', 'old'].map((key, at) => incrementOf(numberedId('p', at), key))
  t.same(await submit(writes), [1, 'ERR_SKEIN_TOO_LARGE', 2])
})

t.test('the store remembers the outcomes of as many puts in runs as of single puts, and no more', async (t) => {
  const { store, submit } = await open()
  for (let run = 0; run <= requestsRetained / 256; run++) await submit(putsOf(`p${run}`, 256))
  t.same(
    ['p0~255', 'p1~0'].map((id) => store.view().outcomeOf(id)?.ok),
    [undefined, true],
  )
  t.equal(requestRows(store), requestsRetained / 256)
})

t.test('a malformed run is refused, and changes nothing', async (t) => {
  const { store } = await open()
  // A run of puts: the first number, the id prefix, the time, the caller, and the puts' fingerprints, keys and values.
  const full = [0, 'p', 1, 'client', [1, 2], ['a', 'b'], [Buffer.alloc(1), Buffer.alloc(1)]]
  const wrong = [full.slice(0, 6), [...full, 1], full.with(0, 255), full.with(4, [1]), full.with(5, []), full.with(6, ['a', 'b'])]
  // A run of any writes: `true`, two times, the caller twice, and lists of writes with their first id.
  const write = [1, 'a', Buffer.alloc(1)]
  const series = [
    [],
    [['p~0', []]],
    [['id', [write, write]]],
    [['p~255', [write, write]]],
    [['p~0', [write, [[1], [{ op: '?' }]]]]],
  ]
  for (const parts of [...wrong, ...series.map((each) => [true, 1, null, 'client', null, each])])
    t.match(store.apply(encode(parts), { index: store.appliedIndex + 1 }), { code: 'ERR_SKEIN_BAD_MESSAGE' })
  t.same([...store.view().keys('')], [])
})

t.test("only ids in the client's numbered format are parsed as numbered", async (t) => {
  let prefixes = 0
  const ids = Array.from(
    { length: 600 },
    numberedIds(() => `p~${prefixes++}`),
  )
  t.equal(new Set(ids).size, 600)
  t.ok(ids.every((id) => readNumberedId(id) !== undefined))
  const text = fc.array(fc.constantFrom(...'p~~01259.-e ')).map((chars) => chars.join(''))
  const property = fc.property(text, (id) => {
    const read = readNumberedId(id)
    return read === undefined || (numberedId(read.prefix, read.number) === id && read.number < 256)
  })
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 2_000 }))
})

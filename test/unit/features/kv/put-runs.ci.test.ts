/**
 * Tests batched key-value puts. Puts with consecutive request ids (`p~0`, `p~1`…) form a "run", which
 * shares one row in the store's table for deduplicating retries. Each put must still behave like a command of its own.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { encode } from '../../../../lib/base/wire/codec.js'
import { submitPuts } from '../../../../lib/features/kv/gathered-puts.js'
import { numberedId, numberedIds, readNumberedId } from '../../../../lib/model/apps/numbered-id.js'
import { fingerprintsOf } from '../../../../lib/protocol/contract/fingerprint.js'
import { encodePutRun } from '../../../../lib/protocol/store/command-codec.js'
import { requestsRetained } from '../../../../lib/protocol/store/resources/request/rows.js'
import type { Store } from '../../../../lib/protocol/store/store.js'
import { found, newestLevel, openHarness } from '../../protocol/store/harness.js'

type Put = [id: string, key: string, value: Uint8Array]

const context = { namespace: 'default', principal: { role: 'app' }, requestId: 'call', deadlineMs: 1_000 } as never
const putOf = (id: string, key = id): Put => [id, key, Buffer.from(id)]
const putsOf = (prefix: string, count: number, from = 0) =>
  Array.from({ length: count }, (_, at) => putOf(numberedId(prefix, from + at)))
const requestRows = (store: Store) => [...store.rows()].filter(({ kind }) => kind === 'request').length

/**
 * Opens a real store, and bootstraps a cluster (`found`). `submit` returns each put's version or error code. A version is a Raft
 * log index, and every put uses one up, even a retry.
 */
async function open() {
  const harness = await openHarness()
  await harness.submit(found, newestLevel)
  const submit = async (puts: readonly Put[]) =>
    (await submitPuts(harness.store, puts, context)).map((each) => (each.status === 'fulfilled' ? each.value : each.reason.code))
  return { ...harness, submit }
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
  t.same(await submit(putsOf('', 2)), [before + 5, before + 6], 'ids without a prefix form no run')
  t.same(await submit([putOf('p~1', 'c')]), ['ERR_SKEIN_INVALID_OPTION'], 'another call with its id is refused')
})

t.test('outcomes and keys equal those without runs, across refusals, retries and snapshots', async (t) => {
  const call = fc.record({
    prefix: fc.constantFrom('p', 'q'),
    from: fc.nat(10),
    keys: fc.array(fc.constantFrom('a', 'a', 'b', '')),
  })
  const property = fc.property(fc.array(fc.tuple(call, fc.boolean())), async (calls) => {
    const [together, apart] = [await open(), await open()]
    // A put that is sent alone forms no run.
    const submitEach = async (puts: readonly Put[]) => (await Promise.all(puts.map((put) => apart.submit([put])))).flat()
    const sides = [together, { ...apart, submit: submitEach }]
    for (const [{ prefix, from, keys }, restarts] of calls) {
      const puts = keys.map((key, at) => putOf(numberedId(prefix, from + at), key))
      const seen = []
      for (const { store, submit } of sides) {
        if (restarts) await store.restore(store.snapshot(), { index: store.appliedIndex })
        seen.push(JSON.stringify([await submit(puts), [...store.view().keys('')]]))
      }
      if (seen[0] !== seen[1]) return false
    }
    return true
  })
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 100 }))
})

t.test('a retry completes a run that a new leader has cut short', async (t) => {
  const [{ store, submit }, puts] = [await open(), putsOf('p', 4)]
  // A run has one log entry for each put. Only the first two are applied before the leader changes.
  const [first, second] = encodePutRun({
    ...{ prefix: 'p', number: 0, atMs: store.time.now(), by: 'client' },
    fingerprints: puts.map(([, key, value]) => fingerprintsOf('kv.put', { key, value })[0]!),
    keys: puts.map(([, key]) => key),
    values: puts.map(([, , value]) => value),
  })
  const index = store.appliedIndex + 1
  store.apply(first, { index })
  store.apply(second!, { index: index + 1 })
  store.applied(index + 2) // the new leader's empty entry
  await store.restore(store.snapshot(), { index: index + 2 })
  t.match(store.apply(second!, { index: index + 3 }), { code: 'ERR_SKEIN_BAD_MESSAGE' }, 'the run does not go on')
  t.same([...store.view().keys('')].length, 2)
  t.same(await submit(puts), [index, index + 1, index + 6, index + 7])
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
  // A valid encoded run: the first number, the id prefix, the time, the caller, and the puts' fingerprints, keys and values.
  const full = [0, 'p', 1, 'client', [1, 2], ['a', 'b'], [Buffer.alloc(1), Buffer.alloc(1)]]
  const wrong = [full.slice(0, 6), [...full, 1], full.with(0, 255), full.with(4, [1]), full.with(5, []), full.with(6, ['a', 'b'])]
  for (const parts of wrong)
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

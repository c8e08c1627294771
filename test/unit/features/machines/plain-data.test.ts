/**
 * Tests how the results of an app's replicated state machine are validated, copied, encoded and retained. They must be plain
 * data: JSON-like values, dates and bytes.
 */
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { MachineDigests } from '../../../../lib/features/machines/digests.js'
import { copyPlain, decodePlain, encodePlain } from '../../../../lib/features/machines/plain-data.js'
import { MachineResults, machineResponseOf, resultOf } from '../../../../lib/features/machines/results.js'

t.test('plain data round-trips unchanged, within its estimated size', async (t) => {
  const values = [
    undefined,
    null,
    false,
    0,
    -1.5,
    2 ** 53,
    Number.NaN,
    '',
    'äö😀',
    new Date(1),
    Uint8Array.of(1),
    [[]],
    { a: { b: [1] } },
  ]
  for (const value of values) {
    const copied = copyPlain(value)
    t.match(copied, { ok: true })
    t.strictSame(decodePlain(encodePlain(value)), value)
    t.ok(encodePlain(value).length <= copied.sizeBytes)
  }
  t.match(copyPlain(runInNewContext('({ a: [new Date(0)] })')), { ok: true }, 'also from another context')
})

t.test('anything else is refused with the reason', async (t) => {
  const cycle: unknown[] = []
  cycle.push(cycle)
  const cases: readonly (readonly [unknown, RegExp])[] = [
    [[1n], /bigint/],
    [{ f: String }, /function/],
    [Symbol('s'), /symbol/],
    [new Set(), /instance of Set/],
    [new Error('e'), /instance of Error/],
    [new Float64Array(1), /instance of Float64Array/],
    [new Date(Number.NaN), /invalid date/],
    [cycle, /cycle/],
    [JSON.parse('{"__proto__":1}'), /__proto__/],
    ['x'.repeat(2 ** 20), /larger than/],
    [Object.defineProperty({}, 'a', { enumerable: true, get: () => JSON.parse('') }), /getter/],
  ]
  for (const [value, reason] of cases) t.match(copyPlain(value), { ok: false, reason })
})

t.test('a result does not change with the state that it came from', async (t) => {
  const account = { balance: 1, bytes: Buffer.of(1) }
  const result = resultOf('apply', () => account)
  account.balance = account.bytes[0] = 2
  t.match(result, { value: { balance: 1, bytes: Buffer.of(1) } })
})

t.test('a promise or any thrown value becomes a failure', async (t) => {
  t.match(
    resultOf('apply', () => Promise.reject(new Error('late'))),
    { type: 'threw', words: /returned a promise/ },
  )
  for (const thrown of [undefined, 'text', Object.create(null)]) {
    const fail = () => {
      throw thrown
    }
    t.match(machineResponseOf(resultOf('apply', fail)), { type: 'threw', words: /^apply threw: / })
  }
})

t.test('only the newest results are kept, and fewer are saved', async (t) => {
  const results = new MachineResults()
  for (let index = 1; index <= 33_000; index++)
    results.add(
      index,
      resultOf('apply', () => index),
    )
  const loaded = MachineResults.load(results.save())
  // Memory holds the newest 32,768 results, by log index.
  t.match([results.get(232), results.get(233)], [undefined, { value: 233 }])
  t.match([loaded.get(233), loaded.get(33_000)], [undefined, { value: 33_000 }])
  t.match(machineResponseOf(loaded.get(233)), { type: 'missing', words: /applied once/ })
})

t.test('a long string keeps its byte order mark in queries, responses and checkpoints', async (t) => {
  const text = `\uFEFF${'x'.repeat(100)}`
  const result = resultOf('apply', () => text)
  const [results, digests] = [new MachineResults(), new MachineDigests(0)]
  results.add(1, result)
  digests.add(1, result)
  t.equal(decodePlain(encodePlain(text)), text)
  t.ok(encodePlain(text).length <= result.sizeBytes)
  t.same(MachineResults.load(MachineResults.load(results.save()).save()).get(1), result)
  t.equal(digests.between(0, 1), 2543556684, 'managers of 0.5.0 compute this digest too')
})

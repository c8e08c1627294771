// The shortcuts must never disagree with the general codec: replicas of different releases read the same bytes.
import { deepStrictEqual, equal, ok } from 'node:assert/strict'
import fc from 'fast-check'
import t from 'tap'
import { decodeCommand, encodeCommand } from '../../lib/store/command-codec.js'
import { readPlainPut, writePlainPut } from '../../lib/store/plain-put.js'
import { plainRowBytesMax, readPlainRow, writePlainRow } from '../../lib/store/plain-rows.js'
import { packRow, unpackRow } from '../../lib/store/row-codec.js'
import type { Row } from '../../lib/store/rows.js'
import { decode, encode } from '../../lib/wire/codec.js'

const runs = { numRuns: 1_000, seed: 1 }
const lengths = fc.constantFrom(0, 1, 31, 32, 63, 64, 65, 255, 256, 65_535, 65_536)
const text = fc.oneof(
  { arbitrary: fc.string(), weight: 6 },
  fc.string({ unit: 'grapheme' }),
  lengths.map((length) => 'k'.repeat(Math.min(length, 512))),
)
const value = fc.oneof(
  fc.uint8Array(),
  lengths.map((length) => new Uint8Array(length).fill(7)),
)
const count = fc.oneof(fc.nat(300), fc.constantFrom(127, 128, 65_535, 65_536, 2 ** 32 - 1, 2 ** 32), fc.maxSafeNat())
const put = fc
  .tuple(text, fc.oneof(count, fc.double({ noNaN: true, min: 2 ** 32, max: 2e12 })), text, text, value)
  .map(([requestId, atMs, by, key, value]) => ({ requestId, atMs, by, ops: [{ op: 'kv.put' as const, key, value }] }))
const row = fc.oneof<fc.Arbitrary<Row>[]>(
  fc
    .tuple(text, value, count, fc.constantFrom({}, {}, { lease: 'l' }, { expiresAtMs: 5 }))
    .map(([key, value, version, lifetime]) => ({ kind: 'kv', key, record: { key, value, version, ...lifetime } })),
  fc
    .tuple(fc.nat(32_767), text, count, fc.constantFrom({}, {}, { result: 3 }))
    .map(([key, id, version, result]) => ({ kind: 'request', key, record: { id, outcome: { ok: true, version, ...result } } })),
)
/** Changes up to two bytes near the start, and may cut or extend the end. */
const damage = fc
  .tuple(fc.array(fc.tuple(fc.nat(120), fc.nat(255)), { maxLength: 2 }), fc.constantFrom(0, 0, 0, -1, -9, 1))
  .map(([changes, moreBytes]) => (bytes: Uint8Array) => {
    const damaged = Buffer.concat([bytes], Math.max(0, bytes.length + moreBytes))
    for (const [at, byte] of changes) damaged[at] = byte
    return damaged
  })

t.test('a plain put is written as the general codec writes it', async (t) => {
  let written = 0
  fc.assert(
    fc.property(put, (command) => {
      if (writePlainPut(command) !== undefined) written++
      equal(Buffer.compare(encodeCommand(command), encode(command)), 0)
    }),
    runs,
  )
  t.ok(written > 50, `${written} took the shortcut`)
})

t.test('a plain put is read as the general codec reads it, also when damaged', async (t) => {
  let read = 0
  fc.assert(
    fc.property(put, damage, (command, spoil) => {
      const bytes = spoil(encode(command))
      const found = readPlainPut(bytes)
      if (found === undefined) return
      read++
      deepStrictEqual(found, decode(bytes, bytes.length))
    }),
    runs,
  )
  t.ok(read > 20, `${read} took the shortcut`)
})

t.test('the shortcut drops no field and accepts no request id that the general codec refuses', async (t) => {
  const op = { op: 'kv.put', key: 'k', value: Uint8Array.of(1) } as const
  const plain = { requestId: 'r', atMs: 1.7e12, by: 'client', ops: [op] }
  for (const more of [{ who: 'me' }, { wallMs: 5 }, { ops: [op, op] }, { ops: [{ ...op, ifVersion: 3 }] }, { ops: [] }])
    t.strictSame(decodeCommand(encodeCommand({ ...plain, ...more })), { ...plain, ...more })
  for (const requestId of ['', 'r'.repeat(141)])
    t.throws(() => decodeCommand(encodeCommand({ ...plain, requestId })), { code: 'ERR_SKEIN_BAD_MESSAGE' })
})

t.test('a value keeps no shared buffer alive', async (t) => {
  const bytes = encode({ requestId: 'r', atMs: 1.7e12, by: 'c', ops: [{ op: 'kv.put', key: 'k', value: new Uint8Array(300) }] })
  const shared = Buffer.concat([bytes], 60_000).subarray(0, bytes.length)
  t.match(readPlainPut(shared)?.ops[0], { value: { buffer: { byteLength: 300 } } })
})

t.test('a plain row is written and read as the general codec does it, also when damaged', async (t) => {
  const room = Buffer.alloc(3 + plainRowBytesMax)
  let [written, read] = [0, 0]
  fc.assert(
    fc.property(row, damage, (each, spoil) => {
      const general = encode(packRow(each))
      const end = writePlainRow(room, 3, each)
      if (end !== undefined) written++
      ok(end === undefined || room.subarray(3, end).equals(general))
      const bytes = spoil(general)
      const found = readPlainRow(Buffer.concat([Buffer.of(1), bytes, Buffer.of(1)]), 1, 1 + bytes.length)
      if (found === undefined) return
      read++
      deepStrictEqual(found, unpackRow(decode(bytes, bytes.length), 'row'))
    }),
    runs,
  )
  t.ok(written > 50 && read > 20, `${written} and ${read} took the shortcut`)
})

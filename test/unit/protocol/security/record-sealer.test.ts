/**
 * Tests the encryption (sealing) of stored records, such as Raft log entries, with the cluster's data key. `open` decrypts a
 * record. Its second argument names the record in errors, and its third must equal the location that was passed to `seal`.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { encode } from '../../../../lib/base/wire/codec.js'
import { isSealed, LogSealing, makeSealKey, RecordSealer, sealedExtraBytes } from '../../../../lib/protocol/security/index.js'

const sealing = { cluster: 'cluster00001', dataKey: makeSealKey() }
const rejected = { code: 'ERR_SKEIN_CORRUPT', message: /^a test cannot be opened: .*join again as a new node/ }
const location = Buffer.from('here')

t.test('any process with the data key opens a sealed record, and sealing adds 41 bytes', async (t) => {
  const [ours, theirs] = [new RecordSealer('raft log', sealing), new RecordSealer('raft log', sealing)]
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300 }), fc.uint8Array({ maxLength: 40 }), (plain, where) => {
      const sealed = ours.seal(plain, where)
      t.equal(sealed.length, plain.length + sealedExtraBytes)
      t.same(Buffer.from(theirs.open(sealed, 'a test', where)), Buffer.from(plain))
    }),
  )
  t.equal(sealedExtraBytes, 41)
})

t.test('a record fails to open if altered or truncated, or with the wrong place, purpose, cluster or key', async (t) => {
  const sealer = new RecordSealer('raft log', sealing)
  const sealed = sealer.seal(Buffer.from('a command of some length'), location)
  await fc.assert(
    fc.property(fc.nat(sealed.length * 8 - 1), (bit) => {
      const corrupted = Uint8Array.from(sealed, (byte, at) => (at === bit >> 3 ? byte ^ (1 << (bit & 7)) : byte))
      t.throws(() => sealer.open(corrupted, 'a test', location), rejected, `bit ${bit}`)
    }),
    { numRuns: 500 },
  )
  for (let length = 0; length < sealed.length; length++)
    t.throws(() => sealer.open(sealed.subarray(0, length), 'a test', location), rejected, `${length} bytes`)
  t.throws(() => sealer.open(sealed, 'a test', Buffer.from('there')), rejected)
  t.throws(() => sealer.open(sealed, 'a test'), rejected)
  for (const other of [
    new RecordSealer('snapshots', sealing),
    new RecordSealer('raft log', { ...sealing, cluster: 'cluster00002' }),
    new RecordSealer('raft log', { ...sealing, dataKey: makeSealKey() }),
  ])
    t.throws(() => other.open(sealed, 'a test', location), rejected)
  t.same(Buffer.from(sealer.open(sealed, 'a test', location)).toString(), 'a command of some length')
})

t.test('no two seals share salt and counter: not in one process, not in two', (t) => {
  const nonces = new Set<string>()
  for (let process = 0; process < 20; process++) {
    const sealer = new RecordSealer('tables', sealing)
    // Bytes 1 to 24 of a sealed record hold its salt and counter.
    for (let n = 0; n < 100; n++) nonces.add(Buffer.from(sealer.seal(location).subarray(1, 25)).toString('hex'))
  }
  t.equal(nonces.size, 2_000)
  t.end()
})

t.test('records open in any order, even with more sealers than cached keys', (t) => {
  const records = Array.from({ length: 600 }, (_, n) => new RecordSealer('tables', sealing).seal(Buffer.from(`record ${n}`)))
  const reader = new RecordSealer('tables', sealing)
  for (const at of [...records.keys(), ...[...records.keys()].reverse(), 3, 599, 3])
    t.equal(Buffer.from(reader.open(records[at] as Uint8Array, 'a test')).toString(), `record ${at}`)
  t.end()
})

t.test('no encoded value looks sealed, and an unsealed command passes through unchanged', async (t) => {
  await fc.assert(fc.property(fc.jsonValue(), (value) => !isSealed(encode(value))))
  const [log, command] = [new LogSealing(sealing), encode({ requestId: 'r', atMs: 1, by: 'me', ops: [] })]
  t.equal(log.open(command, 7), command)
  const sealed = log.seal(command)
  t.ok(isSealed(sealed))
  t.same(Buffer.from(log.open(sealed, 7)), Buffer.from(command))
  const other = new LogSealing({ ...sealing, dataKey: makeSealKey() })
  t.throws(() => other.open(sealed, 7), { code: 'ERR_SKEIN_CORRUPT', message: /^entry 7 of the raft log cannot be opened/ })
})

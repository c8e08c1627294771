/**
 * Tests how commands are encoded for the Raft log. A command with one unconditional `kv.put` has a compact array form. That form
 * needs a request fingerprint: a hash of the call's method and key, which detects a reused request id. Commands carry one only
 * once all managers support feature level 7.
 */
import t from 'tap'
import { decode, encode } from '../../../../lib/base/wire/codec.js'
import type { StoreCommand } from '../../../../lib/protocol/store/command.js'
import { decodeCommand, encodeCommand } from '../../../../lib/protocol/store/command-codec.js'

const op = { op: 'kv.put', key: 'k', value: Uint8Array.of(1, 2) } as const
const ofLevel6 = { requestId: 'r', atMs: 5, by: 'client', ops: [op] }
const put = { ...ofLevel6, fingerprints: [7] }
const stored = ['r', 7, 5, 'client', 'k', op.value]

t.test('a plain put is stored without field names', async (t) => {
  t.strictSame(decode(encodeCommand(put), 100), stored)
  t.strictSame(decodeCommand(encode(stored)), put)
})

t.test('every other command keeps all its fields', async (t) => {
  const others: StoreCommand[] = [
    ofLevel6,
    { ...put, fingerprints: [7, 8] },
    { ...put, who: '' },
    { ...put, wallMs: 0 },
    { ...put, ops: [] },
    { ...put, ops: [op, op] },
    { ...put, ops: [{ ...op, ifVersion: 0 }] },
    { ...put, ops: [{ ...op, namespace: 'shop' }] },
    { ...put, ops: [{ op: 'kv.delete', key: 'k' }] },
  ]
  for (const command of others) t.strictSame(decode(encodeCommand(command), 1_000), command)
})

t.test('a put with a missing, extra or wrong field is refused', async (t) => {
  for (const parts of [stored.slice(0, 5), [...stored, 1], ...stored.map((_, at) => stored.with(at, null as never))])
    t.throws(() => decodeCommand(encode(parts)), { code: 'ERR_SKEIN_BAD_MESSAGE' })
})

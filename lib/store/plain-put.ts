/**
 * A shortcut of `command-codec` for the most frequent command: one `kv.put` without a condition. Every manager decodes it, and
 * again at every start. Both functions return undefined for anything else. Pure.
 */
import type { StoreCommand } from '../model/command.js'
import { fixedBytes, PlainReader, PlainWriter, plainBytesMax, plainHeadBytesMax } from '../wire/plain.js'

const beforeId = fixedBytes('\x84\xa9requestId')
const beforeTime = fixedBytes('\xa4atMs')
const beforeBy = fixedBytes('\xa2by')
const beforeKey = fixedBytes('\xa3ops\x91\x83\xa2op\xa6kv.put\xa3key')
const beforeValue = fixedBytes('\xa5value')
const frameBytesMax = [beforeId, beforeTime, beforeBy, beforeKey, beforeValue].reduce(
  (sum, { length }) => sum + length + plainHeadBytesMax,
  0,
)
/** V8 keeps byte arrays up to this size on its heap, where a copy is cheaper than a view. */
const smallBytes = 64

export function writePlainPut({ requestId, atMs, wallMs, by, who, ops }: StoreCommand): Uint8Array | undefined {
  const op = ops[0]
  if (ops.length !== 1 || op?.op !== 'kv.put' || op.ifVersion !== undefined) return undefined
  if (wallMs !== undefined || who !== undefined || op.value.length > plainBytesMax) return undefined
  const bytes = Buffer.allocUnsafe(frameBytesMax + requestId.length + by.length + op.key.length + op.value.length)
  const writer = new PlainWriter(bytes).put(beforeId).text(requestId).put(beforeTime).float(atMs).put(beforeBy).text(by)
  const { end } = writer.put(beforeKey).text(op.key).put(beforeValue).bytes(op.value)
  return end === undefined ? undefined : bytes.subarray(0, end)
}

export function readPlainPut(data: Uint8Array): StoreCommand | undefined {
  const reader = new PlainReader(data)
  const requestId = reader.expect(beforeId).text()
  const atMs = reader.expect(beforeTime).float()
  const by = reader.expect(beforeBy).text()
  const key = reader.expect(beforeKey).text()
  const view = reader.expect(beforeValue).bytes()
  if (!reader.isWhole) return undefined
  // A decrypted command has a buffer of its own. A view into any other buffer would keep its neighbours alive.
  const value = view.length > smallBytes && data.buffer.byteLength === data.length ? view : view.slice()
  return { requestId, atMs, by, ops: [{ op: 'kv.put', key, value }] }
}

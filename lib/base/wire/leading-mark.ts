/**
 * The MessagePack decoder drops a byte order mark (U+FEFF) from the start of a long string, which would turn one key or name into
 * another. These helpers detect such strings, or encode them so that the mark survives.
 */
import { encode } from './codec.js'

/** msgpackr decodes longer texts with `TextDecoder`. That must stay, because stored log entries have to replay as before. */
const intactBytesMax = 64
const mark = '\uFEFF'
const markBytes = Buffer.from(mark)

export const leadingMarkMessage = 'expected no byte order mark (U+FEFF) at the start'

export function losesLeadingMark(text: string): boolean {
  return text.startsWith(mark) && Buffer.byteLength(text) > intactBytesMax
}

/** As `encode`, for an app's data. A text that would lose its mark gets a second one, so every release decodes it whole. */
export function encodeKeepingMarks(value: unknown): Uint8Array {
  const bytes = encode(value)
  return Buffer.prototype.includes.call(bytes, markBytes) ? encode(withExtraMarks(value)) : bytes
}

function withExtraMarks(value: unknown): unknown {
  if (typeof value === 'string') return losesLeadingMark(value) ? mark + value : value
  if (Array.isArray(value)) return value.map(withExtraMarks)
  if (Object.prototype.toString.call(value) !== '[object Object]') return value
  return Object.fromEntries(Object.entries(value as object).map((entry) => entry.map(withExtraMarks)))
}

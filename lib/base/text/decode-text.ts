/** Decodes a user's text file according to its byte-order mark, and reports invalid bytes. */

export interface DecodedText {
  /** Without its byte-order mark; line ends as in the file. */
  readonly text: string
  /** The 1-based numbers of lines with invalid bytes. Each such byte is U+FFFD in `text`. */
  readonly damaged: ReadonlySet<number>
}

/** The advice given for a file with an invalid encoding. */
export const encodingHint = 'save the file as UTF-8, in the editor or with `iconv -f WINDOWS-1252 -t UTF-8`'

const utf32 = { le: [0xff, 0xfe, 0, 0], be: [0, 0, 0xfe, 0xff] } as const
const utf16 = { le: [0xff, 0xfe], be: [0xfe, 0xff] } as const
const newline = 0x0a
/** A lone surrogate stands for invalid bytes while decoding, because a valid file may hold U+FFFD itself. */
const invalid = '\uD800'

/** Decodes UTF-8, or UTF-16 or UTF-32 if a byte-order mark indicates it. UTF-16 without a mark is recognised by its NUL bytes. */
export function decodeText(bytes: Uint8Array): DecodedText {
  for (const order of ['le', 'be'] as const) {
    if (beginsWith(bytes, utf32[order])) return decodeUtf32(bytes.subarray(4), order)
  }
  for (const order of ['le', 'be'] as const) {
    if (beginsWith(bytes, utf16[order])) return decodeUtf16(bytes.subarray(2), order)
  }
  const unmarked = orderWithoutMark(bytes)
  if (unmarked !== undefined) return decodeUtf16(bytes, unmarked)
  const text = new TextDecoder('utf-8').decode(bytes) // strips the byte-order mark
  return { text, damaged: text.includes('\uFFFD') ? damagedLines(bytes) : new Set() }
}

function beginsWith(bytes: Uint8Array, mark: readonly number[]): boolean {
  return mark.every((byte, index) => bytes[index] === byte)
}

/** Stack files, env files and programs begin with ASCII, so in UTF-16 every second byte at the start is 0. */
function orderWithoutMark(bytes: Uint8Array): 'le' | 'be' | undefined {
  if (bytes.length < 4 || bytes.length % 2 === 1) return undefined
  const [first, second, third, fourth] = bytes
  if (second === 0 && fourth === 0 && first !== 0 && third !== 0) return 'le'
  if (first === 0 && third === 0 && second !== 0 && fourth !== 0) return 'be'
  return undefined
}

function decodeUtf16(bytes: Uint8Array, order: 'le' | 'be'): DecodedText {
  const units = Buffer.from(bytes.subarray(0, bytes.length - (bytes.length % 2)))
  if (order === 'be') units.swap16()
  return withDamage(units.toString('utf16le') + (units.length < bytes.length ? invalid : ''))
}

function decodeUtf32(bytes: Uint8Array, order: 'le' | 'be'): DecodedText {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const characters: string[] = []
  for (let at = 0; at < bytes.length; at += 4) {
    const point = at + 4 <= bytes.length ? view.getUint32(at, order === 'le') : -1
    const isCharacter = point >= 0 && point <= 0x10ffff && (point < 0xd800 || point > 0xdfff)
    characters.push(isCharacter ? String.fromCodePoint(point) : invalid)
  }
  return withDamage(characters.join(''))
}

/** A UTF-8 file may hold U+FFFD itself, so the bytes decide. */
function damagedLines(bytes: Uint8Array): ReadonlySet<number> {
  const strict = new TextDecoder('utf-8', { fatal: true })
  const lines = new Set<number>()
  let start = 0
  for (let line = 1; start < bytes.length; line++) {
    const end = bytes.indexOf(newline, start)
    const next = end < 0 ? bytes.length : end + 1
    try {
      strict.decode(bytes.subarray(start, next))
    } catch {
      lines.add(line) // the strict decoder throws on invalid UTF-8
    }
    start = next
  }
  return lines
}

function withDamage(text: string): DecodedText {
  const damaged = text.split('\n').flatMap((line, index) => (/\p{Surrogate}/u.test(line) ? [index + 1] : []))
  return { text: text.replace(/\p{Surrogate}/gu, '\uFFFD'), damaged: new Set(damaged) }
}

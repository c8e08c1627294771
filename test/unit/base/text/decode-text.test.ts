/**
 * Tests `decodeText`, which detects a file's Unicode encoding and reports the numbers of lines with invalid bytes. A mark is a
 * byte-order mark.
 */
import fc from 'fast-check'
import t from 'tap'
import { decodeText } from '../../../../lib/base/text/decode-text.js'

const swapped = (bytes: Buffer): Buffer => Buffer.from(bytes).swap16()
const utf32 = (text: string, write: 'writeUInt32LE' | 'writeUInt32BE'): Buffer => {
  const points = [...text].map((each) => each.codePointAt(0) as number)
  const bytes = Buffer.alloc(points.length * 4)
  for (const [index, point] of points.entries()) bytes[write](point, index * 4)
  return bytes
}

/** How editors and shells save a text. */
const encodings: Readonly<Record<string, (text: string) => Buffer>> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with a mark': (text) => Buffer.from(`\uFEFF${text}`),
  'UTF-16, little end first': (text) => Buffer.from(`\uFEFF${text}`, 'utf16le'),
  'UTF-16, big end first': (text) => swapped(Buffer.from(`\uFEFF${text}`, 'utf16le')),
  'UTF-32, little end first': (text) => utf32(`\uFEFF${text}`, 'writeUInt32LE'),
  'UTF-32, big end first': (text) => utf32(`\uFEFF${text}`, 'writeUInt32BE'),
}

for (const [name, encode] of Object.entries(encodings)) {
  t.test(`${name}: any text survives a round trip`, (t) => {
    // A leading NUL would turn the UTF-16 byte-order mark into that of UTF-32.
    const text = fc.string({ unit: 'grapheme' }).map((each) => `A=${each}`)
    fc.assert(
      fc.property(text, (each) => {
        const read = decodeText(encode(each))
        return read.text === each && read.damaged.size === 0
      }),
      { examples: [['A=\uFFFD']] },
    )
    t.end()
  })
}

t.test('UTF-16 without a byte-order mark is detected by its zero bytes', (t) => {
  const bytes = Buffer.from('AB=é\n', 'utf16le')
  t.equal(decodeText(bytes).text, 'AB=é\n')
  t.equal(decodeText(swapped(bytes)).text, 'AB=é\n')
  t.end()
})

t.test('lines with invalid bytes are reported', (t) => {
  const cases: readonly (readonly [name: string, bytes: Buffer, damaged: readonly number[]])[] = [
    ['Windows-1252', Buffer.from('a\ncaf\u00e9\nb\n\u00fc', 'latin1'), [2, 4]],
    ['a replacement character of its own', Buffer.from('a\n\uFFFD'), []],
    ['UTF-16 with half a character', Buffer.from([0xff, 0xfe, 0x41, 0, 0x0a, 0, 0x42]), [2]],
    ['UTF-32 beyond Unicode', Buffer.from([0xff, 0xfe, 0, 0, 0, 0, 0x11, 0]), [1]],
    ['nothing', Buffer.alloc(0), []],
  ]
  for (const [name, bytes, damaged] of cases) t.strictSame([...decodeText(bytes).damaged], damaged, name)
  t.end()
})

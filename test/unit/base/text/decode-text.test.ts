/** Tests how a user's text is decoded, and which encodings are refused. A mark is a byte order mark. */
import * as fc from 'fast-check'
import t from 'tap'
import { decodeText, intactText, textOfFile, textOfStdin } from '../../../../lib/base/text/decode-text.js'
import { folderInMemory } from '../../../../lib/runtime/files/folder.js'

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
}

for (const [name, encode] of Object.entries(encodings)) {
  t.test(`${name}: any text survives a round trip`, async (t) => {
    const text = fc.string({ unit: 'grapheme' }).filter((each) => !/[\0\uFFFD]/.test(each))
    await t.resolves(fc.assert(fc.property(text, (each) => intactText(decodeText(encode(`A=${each}`))) === `A=${each}`)))
  })
}

const pathsKept = (ignored: Buffer): readonly string[] =>
  folderInMemory({ '.skeinignore': ignored, 'a.key': Buffer.of() }, { name: 'app', use: 'mount' }).entries.map(({ path }) => path)

t.test('UTF-32, and UTF-16 without a mark, are refused with the cause', (t) => {
  const [unmarked, why] = [Buffer.from('AB=é\n', 'utf16le'), 'has NUL bytes, like UTF-32, or UTF-16 without a byte order mark']
  const wide = ['\uFEFFAB=é', 'AB=é'].flatMap((text) => [utf32(text, 'writeUInt32LE'), utf32(text, 'writeUInt32BE')])
  for (const bytes of [unmarked, swapped(unmarked), ...wide]) {
    t.throws(() => textOfFile(bytes, 'a.yaml', 'course'), { code: 'ERR_SKEIN_INVALID_OPTION', message: `a.yaml: ${why}` })
    t.throws(() => textOfStdin(bytes, 'password'), { message: `password: standard input ${why}` })
    t.throws(() => pathsKept(bytes), { code: 'ERR_SKEIN_INVALID_SPEC', message: `.skeinignore: ${why}` })
  }
  t.end()
})

t.test('the first line with invalid bytes is reported', (t) => {
  const cases: readonly (readonly [name: string, bytes: Buffer, line: number])[] = [
    ['Windows-1252', Buffer.from('a\ncaf\u00e9\nb\n\u00fc', 'latin1'), 2],
    ['UTF-16 with half a character', Buffer.from([0xff, 0xfe, 0x41, 0, 0x0a, 0, 0x42]), 2],
    ['UTF-16 with a lone surrogate', Buffer.from('\uFEFF\uD800', 'utf16le'), 1],
  ]
  for (const [name, bytes, line] of cases)
    t.throws(() => textOfStdin(bytes, 'password'), { message: `is not UTF-8 in line ${line}; save the file as UTF-8` }, name)
  t.equal(intactText(decodeText(Buffer.from('a\n\uFFFD'))), 'a\n\uFFFD', 'a replacement character of its own')
  t.equal(intactText(decodeText(Buffer.alloc(0))), '')
  t.end()
})

t.test('.skeinignore may have invalid bytes in a comment, but not in a pattern', (t) => {
  t.notMatch(pathsKept(Buffer.from('# clé\n*.key\n', 'latin1')).join(), 'a.key')
  t.throws(() => pathsKept(Buffer.from('*.key\nclé\n', 'latin1')), { message: '.skeinignore: is not UTF-8 in line 2; save' })
  t.end()
})

/** Tests strings that begin with a byte order mark (U+FEFF), which the wire decoder drops from strings over 64 bytes. */
import t from 'tap'
import { packData, unpackData } from '../../../../lib/base/wire/app-data.js'
import { decode, encode } from '../../../../lib/base/wire/codec.js'
import { labelOf } from '../../../../lib/features/coordination/duty-options.js'
import { keyChangesOf, nameOf } from '../../../../lib/features/queues/input.js'
import { readParams } from '../../../../lib/protocol/contract/read-params.js'

t.test('a key or name is refused if the wire would drop its byte order mark', async (t) => {
  const intact = `\uFEFF${'x'.repeat(61)}`
  t.equal(decode(encode(intact), 100), intact)
  const uses: readonly ((key: string) => unknown)[] = [
    (key) => readParams('kv.put', { key, value: Uint8Array.of(1) }),
    (key) => readParams('kv.delete', { key }),
    (key) => keyChangesOf('add', { writes: [{ key, increment: 1 }] }),
    (id) => nameOf('add', 'id', id),
    (name) => labelOf('lock', name),
  ]
  for (const use of uses) {
    t.doesNotThrow(() => use(intact))
    t.throws(() => use(`${intact}x`), { code: 'ERR_SKEIN_INVALID_OPTION', message: /byte order mark/ })
  }
})

t.test('strings in job data keep their byte order marks at every length', async (t) => {
  for (const marks of [1, 2])
    for (const length of [0, 58, 59, 61, 62, 300, 70_000]) {
      const text = '\uFEFF'.repeat(marks) + 'x'.repeat(length)
      const data = { [text]: [text, `x${text}`], at: new Date(1), bytes: Uint8Array.of(0xef, 0xbb, 0xbf) }
      t.strictSame(unpackData(packData(data, 'data', 1e6) as Uint8Array), data)
    }
})

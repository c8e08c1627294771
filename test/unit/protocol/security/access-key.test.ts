/**
 * Tests access keys, the revocable credentials with which clients connect: their text format with its checksum, and how a manager
 * identifies a client that presents one.
 */
import t from 'tap'
import { randomBelow, seededRandom } from '../../../../lib/base/random.js'
import {
  credentialsOfKey,
  fingerprint,
  formatAccessString,
  identifyPeer,
  isAccessString,
  makeAccessSecret,
  parseAccessString,
  parseJoinString,
} from '../../../../lib/protocol/security/index.js'

const random = seededRandom(1)
const bytes = () =>
  Buffer.from(Array.from({ length: 32 }, (_, at) => (at < randomBelow(random, 3) ? 0 : randomBelow(random, 256))))
const sample = () => ({ anchor: bytes().toString('hex'), secret: bytes(), addresses: ['10.0.0.1:7470', '[::1]:7470'] })

t.test('a key survives formatting and parsing, also when quoted or in lower case', async (t) => {
  for (let round = 0; round < 50; round++) {
    const key = sample()
    const text = formatAccessString(key)
    const input = [text, ` "${text}"\n`, text.toLowerCase()][round % 3] as string
    t.strictSame([isAccessString(input), parseAccessString(input)], [true, key])
  }
})

t.test('a key with a changed, lost or added character is refused without being shown', async (t) => {
  const text = formatAccessString(sample())
  const [from, to] = ['skein://SKN-A1-'.length, text.indexOf('@')]
  const passed: string[] = []
  for (let round = 0; round < 2_000; round++) {
    const at = from + randomBelow(random, to - from)
    const damaged =
      text.slice(0, at) + ['a', '7', '-', 'é', '', ' '][randomBelow(random, 6)] + text.slice(at + randomBelow(random, 2))
    try {
      if (damaged !== text) passed.push(formatAccessString(parseAccessString(damaged)))
    } catch (error) {
      if (
        !/^access key, (key|checksum): .*copy the key again/.test((error as Error).message) ||
        /\w{20}/.test((error as Error).message)
      )
        throw error
    }
  }
  t.same(passed, [])
  t.throws(() => parseJoinString(text), { message: /this is an access key/ })
  t.throws(() => credentialsOfKey({ ...sample(), secret: Buffer.alloc(32) }), { code: 'ERR_SKEIN_BAD_JOIN_STRING' })
})

t.test('a key’s certificate proves only its fingerprint, and only to a manager that it dials', async (t) => {
  const made = await makeAccessSecret()
  const { own } = credentialsOfKey({ ...sample(), secret: made.secret })
  t.equal(fingerprint(own?.keys.publicKey as Uint8Array), made.fingerprint)
  const [presented, nowMs] = [{ certificate: own?.certificate, chain: [] }, Date.UTC(2030, 0)]
  const trust = { type: 'roots', cluster: 'c', roots: [], retired: [], crosses: [] } as const
  // A stub of the access key lookup, which only a manager has. `dialler` means that the certificate's holder opened the
  // connection, and `acceptor` that it accepted it.
  const desk = { chainFor: () => undefined, namespaceOf: () => 'shop' }
  t.strictSame(identifyPeer(trust, presented, 'dialler', nowMs, undefined, desk), {
    node: '',
    role: 'key',
    cluster: 'c',
    key: made.fingerprint,
    namespace: 'shop',
  })
  t.throws(() => identifyPeer(trust, presented, 'dialler', nowMs), { code: 'ERR_SKEIN_OTHER_CLUSTER' })
  t.throws(() => identifyPeer(trust, presented, 'acceptor', nowMs, undefined, desk), { code: 'ERR_SKEIN_OTHER_CLUSTER' })
})

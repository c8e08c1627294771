/**
 * Tests the founding token, with which managers bootstrap a cluster. It holds a seed from which the cluster id, the root
 * certificate and the managers' join secret are derived, so the root's signature must be deterministic too.
 */
import { createHash, randomBytes, verify } from 'node:crypto'
import * as fc from 'fast-check'
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { signDeterministically } from '../../../../lib/protocol/security/founding-root.js'
import {
  certificateLifetimes,
  checkSecret,
  createInitialAccess,
  digestOf,
  formatToken,
  foundingRoot,
  identifyPeer,
  issueFrom,
  makeFoundingToken,
  makeKeyPair,
  makeSealKey,
  parseJoinString,
  parseToken,
  readCertificate,
  trustOf,
} from '../../../../lib/protocol/security/index.js'

const seed = Buffer.from('5e'.repeat(32), 'hex')
const nowMs = Date.UTC(2026, 0, 1)

t.test('signatures are those of RFC 6979 A.2.5', async (t) => {
  const scalar = Buffer.from('c9afa9d845ba75166b5c215767b1d6934e50c3db36e89b127b8a622b120f6721', 'hex')
  const hex = (message: string): string => Buffer.from(signDeterministically(scalar, Buffer.from(message))).toString('hex')
  t.equal(
    hex('sample'),
    'efd48b2aacb6a8fd1140dd9cd45e81d69d2c877b56aaf991c34d0ea84eaf3716f7cb1c942d657c41d436c7a1b6e29f65f3e900dbb9aff4064dc4ab2f843acda8',
  )
  t.equal(
    hex('test'),
    'f1abb023518351cd71d881567b1ea663ed3efcf6c5132b354f28d3b0b7d38367019f4113742a2b14bd25926b49c649155f267e60d3814b4c0cc84250e46f0083',
  )
})

t.test('roots and signatures have the same bytes as in 0.10.0, whether s is high or low', async (t) => {
  const all = createHash('sha256')
  for (let byte = 0; byte < 32; byte++) {
    const { issuer, certificate } = foundingRoot(Buffer.alloc(32, byte))
    all.update(certificate).update(issuer.sign?.(Buffer.of(byte)) as Uint8Array)
  }
  // Computed by 0.10.0. 14 of the 32 messages have a high s.
  t.equal(all.digest('hex'), '6f13d8497421528bb33f7ba07fd0d3048ad14acd0bf95ccabc36ea50a632ec6f')
})

t.test('Node verifies every deterministic signature', async (t) => {
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 32, maxLength: 32 }), fc.uint8Array({ maxLength: 100 }), (seed, message) => {
      const { issuer, certificate } = foundingRoot(seed)
      const key = readCertificate(certificate).x509.publicKey
      return verify('sha256', message, { key, dsaEncoding: 'ieee-p1363' }, issuer.sign?.(message) as Uint8Array)
    }),
    { numRuns: 50 },
  )
  t.pass('50 keys and messages')
})

t.test('root, cluster and secret are deterministic for a founding token, and differ between tokens', async (t) => {
  const token = makeFoundingToken(seed)
  const [one, other] = [parseToken(token), parseToken(token)]
  t.strictSame(one, other)
  t.equal(one.role, 'manager')
  t.equal(one.root, digestOf(foundingRoot(seed).certificate))
  t.equal(formatToken(one), token)
  t.equal(one.secret.length, 26)
  t.match(foundingRoot(seed).cluster, /^[0-9a-z]{12}$/)
  const third = parseToken(makeFoundingToken(randomBytes(32)))
  t.not(third.root, one.root)
  t.not(third.secret, one.secret)
  t.notMatch(token, one.secret)
})

t.test('the derived root is a self-signed CA certificate', async (t) => {
  const { x509 } = readCertificate(foundingRoot(seed).certificate)
  t.ok(x509.ca)
  t.ok(x509.verify(x509.publicKey))
})

t.test('a founding token mistyped anywhere is refused for the part that is wrong', async (t) => {
  const token = makeFoundingToken(seed)
  // Returns the part of the token that the error names, or `taken` if the token is accepted.
  const invalidPartOf = (text: string): unknown => {
    try {
      parseJoinString(`skein://${text}@a:1`)
      return 'taken'
    } catch (error) {
      return (error as { detail: { part: string } }).detail.part
    }
  }
  t.equal(invalidPartOf(token), 'taken')
  t.equal(invalidPartOf(token.replace('SKN', 'SKM')), 'prefix')
  t.equal(invalidPartOf(token.replace('F1', 'F2')), 'version')
  t.equal(invalidPartOf(token.slice(0, -1)), 'seed')
  t.equal(invalidPartOf(`${token}-x`), 'seed')
  for (let at = 7; at < token.length; at++) {
    const changed = token.slice(0, at) + (token[at] === 'a' ? 'b' : 'a') + token.slice(at + 1)
    t.equal(invalidPartOf(changed), at < token.length - 4 ? 'seed' : 'checksum', `character ${at}`)
  }
})

t.test('a founding token authenticates the nodes of its cluster and carries the manager secret', async (t) => {
  const before = foundingRoot(seed)
  const context = { cluster: before.cluster, dataKey: makeSealKey(), nowMs }
  // The roots and token secrets of a cluster that was bootstrapped with this token.
  const access = await createInitialAccess(context, seededRandom(1), before)
  const keys = await makeKeyPair()
  const subject = { cluster: before.cluster, role: 'manager', id: 'node00000001' } as const
  const certificate = issueFrom(access, context, subject, keys.publicKey, certificateLifetimes.nodeMs)
  const trust = trustOf(before.cluster, access)
  const chain = [...trust.roots, ...trust.crosses]
  const { root: digest, secret } = parseToken(makeFoundingToken(seed))
  // A joining peer trusts only the root whose digest is in its token (a pin). The manager that accepts the connection sends that
  // root along with the cluster's other roots.
  const seen = identifyPeer({ type: 'pin', digest }, { certificate, chain: [...chain, ...trust.retired] }, 'acceptor', nowMs)
  t.equal(seen.role, 'manager')
  t.equal(checkSecret(access, context, 'manager', secret), undefined)
  t.match(checkSecret(access, context, 'worker', secret), { detail: { part: 'role' } })
})

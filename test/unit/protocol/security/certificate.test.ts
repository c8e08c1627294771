/**
 * Tests skein's own X.509 and DER encoding against Node's parser and OpenSSL. A certificate's subject holds the cluster id (O),
 * the role (OU) and the node id (CN).
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { createHash, randomBytes, X509Certificate } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import * as fc from 'fast-check'
import t from 'tap'
import * as der from '../../../../lib/base/der.js'
import {
  digestOf,
  isIssuedBy,
  issueCertificate,
  issueRootCertificate,
  readCertificate,
  roleOf,
  serialBytes,
  toPem,
} from '../../../../lib/protocol/security/certificate.js'
import { checkPublicKey, fingerprint, makeKeyPair, signBytes, verifyBytes } from '../../../../lib/protocol/security/keys.js'
import { needsPrograms } from '../../../support/programs.js'

const dayMs = 86_400_000
const nowMs = Date.UTC(2026, 10, 21)
const cluster = 'cluster00001'
const serial = (): Uint8Array => randomBytes(serialBytes)

const rootKeys = await makeKeyPair()
const root = { cluster, id: 'root00000001' }
const issuer = { name: root, keys: rootKeys }
const rootValidity = { notBeforeMs: nowMs - 3_600_000, notAfterMs: nowMs + 20 * 365 * dayMs }
const rootDer = issueRootCertificate(issuer, root, rootKeys.publicKey, rootValidity, serial())
const nodeKeys = await makeKeyPair()
const subject = { cluster, role: 'worker', id: 'node00000001' } as const
const validity = { notBeforeMs: nowMs - 3_600_000, notAfterMs: nowMs + 90 * dayMs }
const nodeDer = issueCertificate(issuer, subject, nodeKeys.publicKey, validity, serial())

t.test('an issued certificate reads back with its cluster, role, node, validity and key', async (t) => {
  const read = readCertificate(nodeDer)
  t.strictSame(read.subject, { cluster, unit: 'worker', name: 'node00000001' })
  t.equal(roleOf(read), 'worker')
  t.equal(read.notBeforeMs, validity.notBeforeMs)
  t.equal(read.notAfterMs, validity.notAfterMs)
  t.equal(read.fingerprint, fingerprint(nodeKeys.publicKey))
  t.ok(isIssuedBy(read, readCertificate(rootDer)))
  t.notOk(read.x509.ca)
  t.strictSame(read.x509.keyUsage, ['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2'])
  t.equal(read.x509.subjectAltName, 'DNS:node00000001, DNS:worker')
})

t.test('a root is its own issuer and gives no role', async (t) => {
  const read = readCertificate(rootDer)
  t.ok(isIssuedBy(read, read))
  t.ok(read.x509.ca)
  t.equal(roleOf(read), undefined)
  t.equal(digestOf(rootDer), createHash('sha256').update(rootDer).digest('hex'))
})

t.test('a certificate signed by a node is not accepted', async (t) => {
  const forged = issueCertificate(
    { name: { cluster, id: subject.id }, keys: nodeKeys },
    { ...subject, role: 'manager' },
    nodeKeys.publicKey,
    validity,
    serial(),
  )
  t.notOk(isIssuedBy(readCertificate(forged), readCertificate(nodeDer)))
  t.notOk(isIssuedBy(readCertificate(forged), readCertificate(rootDer)))
})

t.test('a different root with the same name is not accepted as issuer', async (t) => {
  const otherKeys = await makeKeyPair()
  const other = issueRootCertificate({ name: root, keys: otherKeys }, root, otherKeys.publicKey, rootValidity, serial())
  t.notOk(isIssuedBy(readCertificate(nodeDer), readCertificate(other)))
})

t.test(
  'openssl verifies our certificates, also through a root that the previous root cross-signed',
  needsPrograms('openssl'),
  async (t) => {
    const dir = t.testdir()
    const openssl = (...args: string[]): string => execFileSync('openssl', args, { cwd: dir, encoding: 'utf8' })
    const nextKeys = await makeKeyPair()
    const next = { cluster, id: 'root00000002' }
    const cross = issueRootCertificate(issuer, next, nextKeys.publicKey, rootValidity, serial())
    const young = issueCertificate({ name: next, keys: nextKeys }, subject, nodeKeys.publicKey, validity, serial())
    for (const [name, bytes] of Object.entries({ root: rootDer, node: nodeDer, cross, young }))
      writeFileSync(`${dir}/${name}.pem`, toPem(bytes))
    const at = String(nowMs / 1000)
    const strict = ['verify', '-x509_strict', '-attime', at, '-CAfile', 'root.pem']
    t.equal(openssl(...strict, '-purpose', 'sslserver', 'node.pem').trim(), 'node.pem: OK')
    t.equal(openssl(...strict, '-purpose', 'sslclient', 'node.pem').trim(), 'node.pem: OK')
    t.equal(openssl(...strict, '-untrusted', 'cross.pem', 'young.pem').trim(), 'young.pem: OK')
    const text = openssl('x509', '-in', 'node.pem', '-noout', '-text')
    t.match(text, /Version: 3/)
    // OpenSSL 1.1 to 3.1 put spaces around `=`. Other versions and LibreSSL do not.
    t.match(text, /Subject: O ?= ?cluster00001, OU ?= ?worker, CN ?= ?node00000001$/m)
    t.match(text, /Signature Algorithm: ecdsa-with-SHA256/)
    t.match(text, /X509v3 Key Usage: critical\s+Digital Signature/)
    t.match(openssl('x509', '-in', 'root.pem', '-noout', '-text'), /Key Usage: critical\s+Certificate Sign, CRL Sign/)
    // Some versions of LibreSSL report an expired certificate on stdout, and still exit with 0.
    const later = ['verify', '-attime', String(nowMs / 1000 + 91 * 86_400), '-CAfile', 'root.pem', 'node.pem']
    const { stdout, stderr } = spawnSync('openssl', later, { cwd: dir, encoding: 'utf8' })
    t.match(stdout + stderr, /error 10 at 0 depth lookup: ?certificate has expired/)
  },
)

t.test('validity beyond 2049 is written with four digits of the year', async (t) => {
  const late = { notBeforeMs: Date.UTC(2049, 11, 31, 23, 59, 59), notAfterMs: Date.UTC(2050, 0, 1) }
  const read = readCertificate(issueCertificate(issuer, subject, nodeKeys.publicKey, late, serial()))
  t.equal(read.notBeforeMs, late.notBeforeMs)
  t.equal(read.notAfterMs, late.notAfterMs)
})

t.test('any serial, time and id round-trips through a certificate', async (t) => {
  await fc.assert(
    fc.property(
      fc.uint8Array({ minLength: serialBytes, maxLength: serialBytes }),
      fc.integer({ min: 0, max: 200 * 365 }),
      fc.stringMatching(/^[0-9a-z]{12}$/),
      (bytes, days, id) => {
        const span = { notBeforeMs: nowMs, notAfterMs: nowMs + days * dayMs }
        const made = issueCertificate(issuer, { ...subject, id }, nodeKeys.publicKey, span, bytes)
        const read = readCertificate(made)
        t.equal(read.subject.name, id)
        t.equal(read.notAfterMs, span.notAfterMs)
        t.ok(read.x509.verify(new X509Certificate(rootDer).publicKey))
      },
    ),
    { numRuns: 50 },
  )
})

t.test('a corrupted certificate never verifies, and throws only as malformed', async (t) => {
  const rejected = { code: 'ERR_SKEIN_BAD_CERTIFICATE', detail: { reason: 'malformed' } }
  t.throws(() => readCertificate(new Uint8Array()), rejected)
  t.throws(() => readCertificate(new Uint8Array(5000)), rejected)
  await fc.assert(
    fc.property(fc.nat(nodeDer.length - 1), fc.integer({ min: 1, max: 255 }), (at, flip) => {
      const bytes = Uint8Array.from(nodeDer)
      bytes[at] = (bytes[at] as number) ^ flip
      try {
        t.notOk(isIssuedBy(readCertificate(bytes), readCertificate(rootDer)), `a changed byte at ${at} must not verify`)
      } catch (error) {
        t.match(error, rejected)
      }
    }),
    { numRuns: 200 },
  )
})

t.test('a 64-byte signature verifies only with the right key and data, and malformed keys are refused', async (t) => {
  const bytes = Buffer.from('claim')
  const proof = signBytes(nodeKeys, bytes)
  t.equal(proof.length, 64)
  t.ok(verifyBytes(nodeKeys.publicKey, bytes, proof))
  t.notOk(verifyBytes(rootKeys.publicKey, bytes, proof))
  t.notOk(verifyBytes(nodeKeys.publicKey, Buffer.from('other'), proof))
  t.notOk(verifyBytes(nodeKeys.publicKey, bytes, proof.subarray(1)))
  const offCurve = Buffer.from(nodeKeys.publicKey)
  offCurve[90] = (offCurve[90] as number) ^ 1
  t.notOk(verifyBytes(offCurve, bytes, proof), 'a point off the curve')
  t.throws(() => checkPublicKey(nodeKeys.publicKey.subarray(1)), { code: 'ERR_SKEIN_BAD_MESSAGE' })
  t.throws(() => checkPublicKey(Buffer.alloc(91)), { code: 'ERR_SKEIN_BAD_MESSAGE' })
})

t.test('DER: lengths, integers and object ids as X.690 writes them', async (t) => {
  const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')
  t.equal(hex(der.integer(0)), '020100')
  t.equal(hex(der.integer(127)), '02017f')
  t.equal(hex(der.integer(128)), '02020080')
  t.equal(hex(der.integer(256)), '02020100')
  t.equal(hex(der.integer(Buffer.of(0, 0, 5))), '020105')
  t.equal(hex(der.oid('1.2.840.10045.4.3.2')), '06082a8648ce3d040302')
  t.equal(hex(der.octetString(new Uint8Array(127))).slice(0, 4), '047f')
  t.equal(hex(der.octetString(new Uint8Array(128))).slice(0, 6), '048180')
  t.equal(hex(der.octetString(new Uint8Array(300))).slice(0, 8), '0482012c')
  t.equal(hex(der.set(der.integer(2), der.integer(1))), '3106020101020102')
})

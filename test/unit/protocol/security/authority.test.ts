/**
 * Tests the cluster's certificate authority and join tokens. The access record, which `createInitialAccess` creates for a new cluster,
 * holds the root certificates with the signing key and the token secrets. Its secrets are encrypted (sealed) with the cluster's
 * data key.
 */
import { randomBytes } from 'node:crypto'
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import {
  addRoot,
  bindingBytes,
  checkPossession,
  checkSecret,
  createInitialAccess,
  digestOf,
  formatKeyString,
  issueFrom,
  issuingRoot,
  makeKeyPair,
  makeSealKey,
  parseKeyString,
  provePossession,
  readCertificate,
  retireRoots,
  rotateToken,
  rotationStep,
  seal,
  tokenSecret,
  trustOf,
  unseal,
} from '../../../../lib/protocol/security/index.js'

const random = seededRandom(11)
const dayMs = 86_400_000
const context = { cluster: 'cluster00001', dataKey: makeSealKey(), nowMs: Date.UTC(2026, 10, 21) }
const access = await createInitialAccess(context, random)
const keys = await makeKeyPair()
const node = { cluster: context.cluster, role: 'worker', id: 'node00000001' } as const

t.test('the access record contains no plaintext secret', async (t) => {
  const serialised = Buffer.from(
    JSON.stringify(access, (_, value: unknown) => (value instanceof Uint8Array ? Buffer.from(value).toString('latin1') : value)),
  )
  for (const role of ['manager', 'worker'] as const) t.notOk(serialised.includes(tokenSecret(access, context, role)), role)
  t.throws(
    () => tokenSecret(access, { ...context, dataKey: makeSealKey() }, 'worker'),
    { code: 'ERR_SKEIN_CORRUPT' },
    'another data key cannot decrypt a token',
  )
  const swapped = { ...access, tokens: { manager: access.tokens.worker, worker: access.tokens.manager } }
  t.throws(
    () => tokenSecret(swapped, context, 'worker'),
    { code: 'ERR_SKEIN_CORRUPT' },
    'the two encrypted tokens cannot be swapped',
  )
})

t.test('a certificate is backdated by an hour and has the requested lifetime', async (t) => {
  const { notBeforeMs, notAfterMs } = readCertificate(issueFrom(access, context, node, keys.publicKey, 90 * dayMs))
  t.equal(notBeforeMs, context.nowMs - 3_600_000)
  t.equal(notAfterMs, context.nowMs + 90 * dayMs)
})

t.test('two certificates of the same key differ: their serials are random', async (t) => {
  const [one, two] = [1, 2].map(() => readCertificate(issueFrom(access, context, node, keys.publicKey, dayMs)))
  t.not(one?.x509.serialNumber, two?.x509.serialNumber)
})

t.test('the right token secret is accepted, and any other is refused with the reason', async (t) => {
  const secret = tokenSecret(access, context, 'worker')
  t.equal(checkSecret(access, context, 'worker', secret), undefined)
  t.match(checkSecret(access, context, 'manager', secret), {
    code: 'ERR_SKEIN_BAD_JOIN_SECRET',
    detail: { part: 'role' },
    message: /of the worker token/,
  })
  t.match(checkSecret(access, context, 'worker', 'x'.repeat(26)), { detail: { part: 'secret' } })
  const rotated = rotateToken(access, context, 'worker', random)
  t.match(checkSecret(rotated, context, 'worker', secret), { detail: { part: 'revoked' }, message: /revoked by a rotation/ })
  t.equal(checkSecret(rotated, context, 'worker', tokenSecret(rotated, context, 'worker')), undefined)
  t.equal(tokenSecret(rotated, context, 'manager'), tokenSecret(access, context, 'manager'), 'the other one stays')
  let many = rotated
  for (let round = 0; round < 40; round++) many = rotateToken(many, context, 'worker', random)
  t.equal(many.revoked.length, 16, 'the list of revoked secrets is bounded')
  t.match(checkSecret(many, context, 'worker', secret), { detail: { part: 'secret' } })
})

t.test('a root rotation switches to the new root, drops the old key, and blocks a second rotation until it ends', async (t) => {
  const rotating = await addRoot(access, context, random)
  const old = tokenSecret(access, context, 'manager')
  t.match(checkSecret(rotating, context, 'manager', old), { detail: { part: 'revoked' }, message: /skein invite manager/ })
  t.equal(checkSecret(rotating, context, 'manager', tokenSecret(rotating, context, 'manager')), undefined)
  t.equal(tokenSecret(rotating, context, 'worker'), tokenSecret(access, context, 'worker'), 'the worker’s token stays')
  t.equal(rotating.roots.length, 2)
  t.equal(rotating.roots.filter(({ key }) => key !== undefined).length, 1)
  t.not(digestOf(issuingRoot(rotating).certificate), digestOf(issuingRoot(access).certificate))
  t.strictSame(trustOf(context.cluster, rotating).crosses.length, 1)
  await t.rejects(addRoot(rotating, context, random), { code: 'ERR_SKEIN_PRECONDITION' })
  const done = retireRoots(rotating)
  t.strictSame(
    done.roots.map(({ state }) => state),
    ['trusted', 'retired'],
  )
  t.equal(trustOf(context.cluster, done).roots.length, 1)
  t.equal((await addRoot(done, context, random)).roots.length, 3)
})

t.test('a rotation waits for live nodes, but not for nodes that are down', async (t) => {
  t.strictSame(rotationStep(access, []), { type: 'idle' })
  const rotating = await addRoot(access, context, random)
  const [fresh, old] = rotating.roots.map(({ certificate }) => ({ key: 'k', root: digestOf(certificate), notAfterMs: 0 }))
  const nodes = [
    { id: 'renewed', state: 'ready', certificate: fresh },
    { id: 'behind', state: 'ready', certificate: old },
    { id: 'unheard', state: 'unknown', certificate: old },
    { id: 'away', state: 'down', certificate: old },
  ] as const
  t.strictSame(rotationStep(rotating, nodes), { type: 'waiting', nodes: ['behind', 'unheard'] })
  t.strictSame(rotationStep(rotating, nodes.slice(0, 1)), { type: 'retire' })
  t.strictSame(rotationStep(rotating, [nodes[0], nodes[3]]), { type: 'retire' }, 'a node that is down can renew later')
  t.strictSame(rotationStep(retireRoots(rotating), nodes), { type: 'idle' })
})

t.test('encrypted data can be decrypted only if intact, with the right key and purpose', async (t) => {
  const key = makeSealKey()
  const sealed = seal(key, 'this', Buffer.from('plain'))
  t.equal(Buffer.from(unseal(key, 'this', sealed)).toString(), 'plain')
  t.not(Buffer.compare(sealed, seal(key, 'this', Buffer.from('plain'))), 0)
  t.throws(() => unseal(key, 'that', sealed), { code: 'ERR_SKEIN_CORRUPT' })
  t.throws(() => unseal(makeSealKey(), 'this', sealed), { code: 'ERR_SKEIN_CORRUPT' })
  for (let at = 0; at < sealed.length; at++) {
    const corrupted = Buffer.from(sealed)
    corrupted[at] = (corrupted[at] as number) ^ 1
    t.throws(() => unseal(key, 'this', corrupted), { code: 'ERR_SKEIN_CORRUPT' })
    t.throws(() => unseal(key, 'this', sealed.subarray(0, at)), { code: 'ERR_SKEIN_CORRUPT' })
  }
})

t.test('a proof of key possession is valid for only one purpose, id, key and connection', async (t) => {
  const binding = randomBytes(bindingBytes)
  const claim = { purpose: 'join', id: 'node00000001', publicKey: keys.publicKey, binding } as const
  const proof = provePossession(keys, claim)
  t.ok(checkPossession(claim, proof))
  t.notOk(checkPossession({ ...claim, purpose: 'renew' }, proof))
  t.notOk(checkPossession({ ...claim, id: 'node00000002' }, proof))
  t.notOk(checkPossession({ ...claim, binding: randomBytes(bindingBytes) }, proof), 'not on another connection')
  t.notOk(
    checkPossession({ ...claim, binding: new Uint8Array() }, provePossession(keys, { ...claim, binding: new Uint8Array() })),
  )
  t.notOk(checkPossession({ ...claim, publicKey: (await makeKeyPair()).publicKey }, proof))
})

t.test('a key string survives formatting and parsing, and its errors never reveal the key', async (t) => {
  const certificate = issueFrom(access, context, { ...node, role: 'operator' }, keys.publicKey, dayMs)
  const trust = trustOf(context.cluster, access)
  const text = formatKeyString({ own: { certificate, keys }, trust, addresses: ['a:1', '[::1]:2'] })
  const read = parseKeyString(text)
  t.strictSame(read.addresses, ['a:1', '[::1]:2'])
  t.strictSame(Buffer.from(read.own.certificate), Buffer.from(certificate))
  t.strictSame(Buffer.from(read.own.keys.publicKey), Buffer.from(keys.publicKey))
  t.equal(read.trust.cluster, context.cluster)
  for (const bad of [text.slice(0, 40), text.replace(/@.*/, '@nowhere'), text.slice(0, 30) + text.slice(60)]) {
    t.throws(() => parseKeyString(bad), {
      code: 'ERR_SKEIN_BAD_JOIN_STRING',
      message: /^key string, (address|key): [a-z :;,@]*$/,
    })
  }
})

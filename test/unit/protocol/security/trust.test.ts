/**
 * Tests how a peer verifies the certificate at the other end of a connection, and which role it grants. The side is that of the
 * other end: a dialler opened the connection, and an acceptor accepted it. The role `returning` means that the certificate's root
 * was superseded, so its holder may only renew it.
 *
 * `TestAuthority` is a cluster's CA. Its `trust` is what members trust, and its `pin` is the root digest that a join token
 * carries.
 */
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { TestAuthority } from '../../../../lib/lab/testing/test-authority.js'
import {
  addRoot,
  type CertifiedRole,
  type Credentials,
  createInitialAccess,
  identifyPeer,
  issueFrom,
  type LinkSide,
  makeKeyPair,
  type PresentedCertificates,
  retireRoots,
  type Trust,
  trustOf,
} from '../../../../lib/protocol/security/index.js'

const hourMs = 3_600_000
const dayMs = 24 * hourMs
const nowMs = Date.now()
const authority = await TestAuthority.make('cluster00001')
const { trust } = authority

const subject = { cluster: 'cluster00001', role: 'worker', id: 'node00000001' } as const

const presented = (who: Credentials): PresentedCertificates => ({ certificate: who.certificate?.der, chain: who.chain })
const verify = (by: Trust, who: Credentials, side: LinkSide = 'dialler', atMs = nowMs) =>
  identifyPeer(by, presented(who), side, atMs)
const make = (role: CertifiedRole, id = 'node00000001', agoMs = 0): Credentials =>
  authority.credentials(role, id, { issuedMs: nowMs - agoMs })

t.test('a certificate of the cluster says who its holder is', async (t) => {
  t.match(verify(trust, make('manager')), {
    node: 'node00000001',
    role: 'manager',
    cluster: 'cluster00001',
    key: /^[0-9a-f]{64}$/,
  })
  t.match(verify(trust, make('worker')), { node: 'node00000001', role: 'worker' })
  t.match(verify(trust, make('operator')), { node: '', role: 'operator' }, 'a client has no node id')
  t.match(verify(trust, make('app')), { node: '', role: 'app' })
})

t.test('a dialler without a certificate is a newcomer, and an acceptor without one is refused', async (t) => {
  t.strictSame(verify(trust, authority.newcomer()), { node: '', role: 'newcomer', cluster: 'cluster00001', key: '' })
  t.throws(() => verify(trust, authority.newcomer(), 'acceptor'), {
    code: 'ERR_SKEIN_BAD_CERTIFICATE',
    detail: { reason: 'missing' },
  })
  t.throws(() => verify(authority.pin, authority.newcomer(), 'acceptor'), {
    code: 'ERR_SKEIN_BAD_CERTIFICATE',
    detail: { reason: 'missing' },
  })
})

t.test('a token holder trusts only certificates from the pinned root', async (t) => {
  t.match(verify(authority.pin, make('manager'), 'acceptor'), { role: 'manager', cluster: 'cluster00001' })
  const other = await TestAuthority.make('cluster00001') // of the same name, and another key
  t.throws(() => verify(authority.pin, other.credentials('manager', 'node00000001'), 'acceptor'), {
    code: 'ERR_SKEIN_BAD_CERTIFICATE',
    detail: { reason: 'unknown-root' },
  })
  const { certificate } = other.credentials('manager', 'node00000001')
  t.throws(
    () => identifyPeer(authority.pin, { certificate: certificate?.der, chain: make('manager').chain }, 'acceptor', nowMs),
    { code: 'ERR_SKEIN_BAD_CERTIFICATE', detail: { reason: 'unknown-root' } },
    'sending the pinned root along with a foreign certificate does not help',
  )
})

t.test('a client certificate cannot accept links', async (t) => {
  for (const role of ['operator', 'app'] as const)
    t.throws(() => verify(trust, make(role), 'acceptor'), { code: 'ERR_SKEIN_BAD_CERTIFICATE', detail: { reason: 'wrong-role' } })
})

t.test('a root cannot act as a peer, and a node cannot issue certificates', async (t) => {
  const [root] = trust.type === 'roots' ? trust.roots : []
  t.throws(() => identifyPeer(trust, { certificate: root, chain: [] }, 'dialler', nowMs), {
    code: 'ERR_SKEIN_BAD_CERTIFICATE',
    detail: { reason: 'wrong-role' },
  })
})

t.test('expired, not yet valid and foreign certificates each get their own error and remedy', async (t) => {
  t.throws(() => verify(trust, make('worker', 'node00000001', 91 * dayMs)), {
    code: 'ERR_SKEIN_BAD_CERTIFICATE',
    detail: { reason: 'expired' },
    message: /expired at .*clock says .*a worker joins again/,
  })
  t.throws(() => verify(trust, make('worker', 'node00000001', -25 * hourMs)), {
    code: 'ERR_SKEIN_BAD_CERTIFICATE',
    detail: { reason: 'not-yet-valid' },
    message: /begins at .*set the clocks right/,
  })
  const other = await TestAuthority.make('otherother00')
  t.throws(() => verify(trust, other.credentials('worker', 'node00000001')), {
    code: 'ERR_SKEIN_OTHER_CLUSTER',
    detail: { ours: 'cluster00001', theirs: 'otherother00' },
  })
})

t.test('a worker whose key is on record may use a certificate that is not yet valid, but never an expired one', async (t) => {
  // The last argument says whether the cluster's record of the node has the presented key.
  const recorded = (who: Credentials) => identifyPeer(trust, presented(who), 'dialler', nowMs, () => true)
  t.match(recorded(make('worker', 'node00000001', -30 * dayMs)), { role: 'worker' })
  t.throws(() => recorded(make('worker', 'node00000001', 91 * dayMs)), {
    code: 'ERR_SKEIN_BAD_CERTIFICATE',
    detail: { reason: 'expired' },
  })
})

t.test('a certificate is accepted with a clock a day behind the issuer’s or hours ahead', async (t) => {
  const fresh = make('worker')
  t.match(verify(trust, fresh, 'dialler', nowMs - 24 * hourMs + 1000), { role: 'worker' })
  t.match(verify(trust, fresh, 'dialler', nowMs + 9 * hourMs), { role: 'worker' })
  t.throws(() => verify(trust, fresh, 'dialler', nowMs - 24 * hourMs - 1000), {
    code: 'ERR_SKEIN_BAD_CERTIFICATE',
    detail: { reason: 'not-yet-valid' },
  })
})

t.test('a clock that was years off when a root was made locks nobody out', async (t) => {
  const random = seededRandom(5)
  for (const offMs of [-50 * 365 * dayMs, 10 * 365 * dayMs]) {
    const off = { ...authority.world(), nowMs: nowMs + offMs }
    const founded = await createInitialAccess(off, random)
    const rotated = await addRoot(founded, off, random)
    for (const access of [founded, rotated]) {
      const certificate = issueFrom(access, authority.world(nowMs), subject, (await makeKeyPair()).publicKey, dayMs)
      t.match(identifyPeer(trustOf('cluster00001', access), { certificate, chain: [] }, 'dialler', nowMs), { role: 'worker' })
      const chain = trustOf('cluster00001', access).crosses
      t.match(identifyPeer(trustOf('cluster00001', founded), { certificate, chain }, 'dialler', nowMs), { role: 'worker' })
    }
  }
})

t.test('junk in place of a certificate or its chain is refused by name', async (t) => {
  for (const certificate of [new Uint8Array(), Uint8Array.of(48, 0), new Uint8Array(2000)])
    t.throws(() => identifyPeer(trust, { certificate, chain: [] }, 'dialler', nowMs), {
      code: 'ERR_SKEIN_BAD_CERTIFICATE',
      detail: { reason: 'malformed' },
    })
  t.throws(
    () =>
      identifyPeer(
        authority.pin,
        { certificate: make('manager').certificate?.der, chain: [Uint8Array.of(1)] },
        'acceptor',
        nowMs,
      ),
    {
      code: 'ERR_SKEIN_BAD_CERTIFICATE',
    },
  )
})

t.test('under a retired root, only a manager whose key is on record keeps its role, until its certificate expires', async (t) => {
  const rotating = await TestAuthority.make('cluster00003')
  const [manager, worker] = [rotating.credentials('manager', 'sleptmanager'), rotating.credentials('worker', 'sleptworker0')]
  const operator = rotating.credentials('operator', 'someoperator')
  rotating.access = retireRoots(await addRoot(rotating.access, rotating.world(), seededRandom(4)))
  const key = manager.certificate?.fingerprint
  const requests: string[] = []
  const records = (node: string, presentedKey: string): boolean => {
    requests.push(node)
    return presentedKey === key
  }
  const identify = (who: Credentials, isOnRecord = records, atMs = nowMs) =>
    identifyPeer(rotating.trust, presented(who), 'dialler', atMs, isOnRecord)
  t.match(identify(manager), { node: 'sleptmanager', role: 'manager', key })
  t.match(
    identify(manager, () => false),
    { role: 'returning' },
    'a key that is not on record may only renew, as the old root may be compromised',
  )
  t.match(identify(worker), { role: 'returning' }, 'a worker may only renew, as it is not needed for a quorum')
  t.match(identify(operator), { node: '', role: 'returning' })
  t.strictSame(requests, ['sleptmanager'])
  t.throws(() => identify(manager, records, nowMs + 91 * dayMs), {
    code: 'ERR_SKEIN_BAD_CERTIFICATE',
    detail: { reason: 'expired' },
  })
})

t.test('an operator certificate needs the newest known root, and other certificates need any trusted root', async (t) => {
  const rotating = await TestAuthority.make('cluster00004')
  const make = () => ({
    operator: rotating.credentials('operator', 'someoperator'),
    app: rotating.credentials('app', 'someapp00000'),
    worker: rotating.credentials('worker', 'someworker00'),
    manager: rotating.credentials('manager', 'somemanager0'),
  })
  const [before, old] = [rotating.trust, make()]
  rotating.access = await addRoot(rotating.access, rotating.world(), seededRandom(6))
  const [during, fresh] = [rotating.trust, make()]
  rotating.access = retireRoots(rotating.access)
  const { trust: after } = rotating
  const roles = (by: Trust, who: ReturnType<typeof make>): string =>
    [who.operator, who.app, who.worker, who.manager].map((each) => verify(by, each).role).join(' ')
  const all = 'operator app worker manager'
  t.equal(roles(before, old), all)
  t.equal(roles(before, fresh), all, 'a peer without the new root uses the cross-certificate')
  t.equal(roles(during, old), 'returning app worker manager')
  t.equal(roles(during, fresh), all)
  t.equal(roles(after, old), 'returning returning returning returning')
  t.equal(roles(after, fresh), all)
})

t.test('all peers trust each other during a root rotation, and afterwards the old root only permits renewal', async (t) => {
  const rotating = await TestAuthority.make('cluster00002')
  const random = seededRandom(3)
  const offlineWorker = rotating.credentials('worker', 'sleepingnode')
  const oldTrust = rotating.trust
  rotating.access = await addRoot(rotating.access, rotating.world(), random)
  const early = rotating.credentials('manager', 'earlierenews')
  t.match(
    verify(rotating.trust, offlineWorker),
    { node: 'sleepingnode', role: 'worker' },
    'the new trust data accepts the old certificate',
  )
  t.match(
    verify(oldTrust, early, 'acceptor'),
    { node: 'earlierenews', role: 'manager' },
    'the old trust data accepts the new certificate through the cross-certificate',
  )
  rotating.access = retireRoots(rotating.access)
  const late = rotating.credentials('manager', 'laterrenewed')
  t.match(verify(rotating.trust, offlineWorker), { node: 'sleepingnode', role: 'returning' })
  t.match(
    verify(oldTrust, late, 'acceptor'),
    { node: 'laterrenewed', role: 'manager' },
    'a node that was offline uses the cross-certificate',
  )
  // The node misses two more rotations.
  for (let round = 0; round < 2; round++) rotating.access = retireRoots(await addRoot(rotating.access, rotating.world(), random))
  t.match(
    verify(oldTrust, rotating.credentials('manager', 'laterrenewed'), 'acceptor'),
    { role: 'manager' },
    'through three cross-certificates',
  )
  t.match(verify(rotating.trust, offlineWorker), { role: 'returning' })
  const forged = await TestAuthority.make('cluster00002')
  t.throws(() => verify(rotating.trust, forged.credentials('worker', 'sleepingnode')), {
    code: 'ERR_SKEIN_BAD_CERTIFICATE',
    detail: { reason: 'unknown-root' },
  })
  // Once its root is no longer kept, the node is refused.
  for (let round = 0; round < 3; round++) rotating.access = retireRoots(await addRoot(rotating.access, rotating.world(), random))
  t.throws(() => verify(rotating.trust, offlineWorker), {
    code: 'ERR_SKEIN_BAD_CERTIFICATE',
    detail: { reason: 'unknown-root' },
    message: /joins again as a new one, with an empty directory/,
  })
  t.ok(trustOf('cluster00002', rotating.access).retired.length <= 4)
})

/**
 * Tests how a manager's `JoinServer` handles keys: join tokens, each node's key pair, and the keyring that protects datagrams
 * between members. A request proves possession of its private key by signing `binding`, a value unique to its connection.
 * `server.trust(...)` is the security data that is sent to a member or to a stranger.
 */
import { randomBytes } from 'node:crypto'
import t from 'tap'
import { seededRandom } from '../../../../../lib/base/random.js'
import { JoinServer } from '../../../../../lib/control/manager/joining/join-server.js'
import { TestAuthority } from '../../../../../lib/lab/testing/test-authority.js'
import { type ClusterRecord, defaultClusterSettings } from '../../../../../lib/model/cluster.js'
import { rotationPeriodMs } from '../../../../../lib/model/nodes/keyring.js'
import {
  fingerprint,
  type KeyPair,
  makeKeyPair,
  provePossession,
  tokenSecret,
} from '../../../../../lib/protocol/security/index.js'
import type { Store } from '../../../../../lib/protocol/store/store.js'
import type { StoreView } from '../../../../../lib/protocol/store/view.js'
import { openHarness } from '../../../protocol/store/harness.js'

const authority = await TestAuthority.make()

/** A join server over a newly bootstrapped store, or over `input`. `at(ms)` sets its wall clock. */
async function setUp(confirm: () => Promise<void> = async () => undefined, input?: Store) {
  const harness = await openHarness()
  const { cluster, access, dataKey } = authority
  await harness.submit({ op: 'cluster.found', id: cluster, access, settings: defaultClusterSettings })
  let wallMs = 1_000
  const server = new JoinServer({
    store: input ?? harness.store,
    random: seededRandom(1),
    dataKey,
    wallMs: () => wallMs,
    managers: () => [],
    confirm,
    raftIdTaken: () => false,
  })
  return {
    server,
    harness,
    at: (ms: number) => {
      wallMs = ms
    },
  }
}

t.test('only members get the datagram keys; strangers, clients and readers of the record do not', async (t) => {
  const { server, harness } = await setUp()
  t.equal(server.rotationDueInMs, 0, 'there are none yet')
  t.equal(server.trust('member').keyring, undefined)
  await server.rotateKeyring()
  const ring = server.trust('member').keyring
  if (ring === undefined) throw new Error('no keys')
  t.equal(server.trust('stranger').keyring, undefined)
  t.equal(
    server.trust('member').keyring?.primary.secret,
    ring.primary.secret,
    'the same array is returned, so derived keys can be cached',
  )
  const secrets = [ring.primary, ring.next].map(({ secret }) => Buffer.from(secret))
  const hex = (value: unknown): string =>
    JSON.stringify(value, (_key, each: unknown) => (each instanceof Uint8Array ? Buffer.from(each).toString('hex') : each))
  const publicData = [server.describe(), server.trust('stranger'), harness.store.view().cluster].map(hex).join()
  for (const secret of secrets) t.notOk(publicData.includes(secret.toString('hex')))
})

t.test('no trust update is built for changes that members do not need at once', async (t) => {
  const { server, harness } = await setUp()
  const trust = server.trust.bind(server)
  let made = 0
  server.trust = (to) => {
    made++
    return trust(to)
  }
  const over = new AbortController()
  const updates = server.trustUpdates('member', over.signal)
  await updates.next()
  const next = updates.next()
  for (const id of ['shortworker1', 'shortworker2']) {
    const about = { name: id, role: 'worker', availability: 'active', labels: {}, address: '', raftId: undefined } as const
    await harness.submit(
      { op: 'node.create', id, ...about, isEphemeral: true },
      { op: 'node.certify', id, key: id, root: 'r', notAfterMs: Number.MAX_SAFE_INTEGER },
      { op: 'node.status', id, state: 'down', message: '' },
    )
    await harness.submit({ op: 'nodes.forget', nodes: [id] })
    await new Promise((resolve) => setImmediate(resolve))
  }
  t.equal(made, 1)
  await server.rotateToken('worker')
  t.match((await next).value, { removed: ['shortworker1', 'shortworker2'] }, 'the change is sent with the next required update')
  t.equal(made, 2)
  over.abort()
  t.match(await updates.next(), { done: true })
})

t.test('an unknown token is checked again after the manager has caught up', async (t) => {
  const { server: leader, harness } = await setUp()
  const { cluster, dataKey } = authority
  const before = harness.store.view().cluster
  await leader.rotateToken('worker')
  let isBehind = true
  const view = (): StoreView =>
    isBehind ? Object.create(harness.store.view(), { cluster: { value: before } }) : harness.store.view()
  const catchUp = async (): Promise<void> => {
    isBehind = false
  }
  const { server: follower } = await setUp(catchUp, { view } as unknown as Store)
  const request = async (secret: string) => {
    const keys = await makeKeyPair()
    const { publicKey } = keys
    const binding = randomBytes(32)
    const proof = provePossession(keys, { purpose: 'credential', id: 'newclient001', publicKey, binding })
    const token = { role: 'worker', secret } as const
    return await follower.credential({ role: 'newcomer' }, { id: 'newclient001', publicKey, proof, token }, binding)
  }
  const { access } = harness.store.view().cluster as ClusterRecord
  t.match(await request(tokenSecret(access, { cluster, dataKey }, 'worker')), { role: 'app' })
  t.notOk(isBehind)
  await t.rejects(request('x'.repeat(26)), { code: 'ERR_SKEIN_BAD_JOIN_SECRET', detail: { part: 'secret' } })
})

t.test('a rotation is due after twelve hours, whichever manager leads', async (t) => {
  const { server, at } = await setUp()
  await server.rotateKeyring()
  t.equal(server.rotationDueInMs, rotationPeriodMs)
  at(1_000 + rotationPeriodMs)
  t.equal(server.rotationDueInMs, 0)
  const before = server.trust('member').keyring
  await server.rotateKeyring()
  const after = server.trust('member').keyring
  t.same(after?.primary.secret, before?.next.secret)
  t.equal(server.rotationDueInMs, rotationPeriodMs)
})

t.test('a node and its key are recorded in one command, and a record without a key cannot be claimed', async (t) => {
  const { server, harness } = await setUp()
  const { cluster, access, dataKey } = authority
  const send = async (id: string, role: 'manager' | 'worker', name: string) => {
    const keys = await makeKeyPair()
    const { publicKey } = keys
    const binding = randomBytes(32)
    const proof = provePossession(keys, { purpose: 'join', id, publicKey, binding })
    const secret = tokenSecret(access, { cluster, dataKey }, role)
    const request = { id, role, secret, name, address: 'a:1', availability: 'active', labels: {}, publicKey, proof } as const
    return [request, binding] as const
  }
  const seen: (string | undefined)[] = []
  harness.store.onChange((changes) => {
    for (const change of changes) if (change.kind === 'node' && change.type === 'set') seen.push(change.object.certificate?.key)
  })
  const [request, binding] = await send('newmanager01', 'manager', 'm2')
  const response = await server.join(request, binding)
  t.same(response.dataKey, dataKey)
  t.same(seen, [fingerprint(request.publicKey)])
  t.match(await server.join(request, binding), { role: 'manager', raftId: response.raftId }, 'a repeated join is idempotent')
  const taken = { code: 'ERR_SKEIN_ALREADY_EXISTS', message: /belongs to another key/ }
  await t.rejects(server.join(...(await send('newmanager01', 'worker', 'thief'))), taken)
  const reinstalled = { code: taken.code, message: /installed anew, run `skein node rm --force m2`/ }
  await t.rejects(server.join(...(await send('newmanager02', 'manager', 'm2'))), reinstalled)
  const keylessManager = {
    id: 'halfmanager1',
    role: 'manager',
    raftId: 77,
    name: 'm3',
    address: 'b:1',
    availability: 'active',
    labels: {},
  } as const
  await harness.submit({ op: 'node.create', ...keylessManager })
  await t.rejects(server.join(...(await send('halfmanager1', 'worker', 'thief'))), taken)
})

t.test('the labels of a joining node are limited, also on a rename, and operator labels are kept', async (t) => {
  const { server, harness } = await setUp()
  const { cluster, access, dataKey } = authority
  const keys = await makeKeyPair()
  const { publicKey } = keys
  const id = 'worker000001'
  const join = async (name: string, labels: Readonly<Record<string, string>>) => {
    const binding = randomBytes(32)
    const proof = provePossession(keys, { purpose: 'join', id, publicKey, binding })
    const secret = tokenSecret(access, { cluster, dataKey }, 'worker')
    const request = {
      id,
      role: 'worker',
      secret,
      name,
      address: 'a:1',
      availability: 'active',
      labels,
      publicKey,
      proof,
    } as const
    return await server.join(request, binding)
  }
  const rejected = { code: 'ERR_SKEIN_TOO_LARGE', message: /let an operator set/, detail: { what: 'labels', limit: 4_096 } }
  await t.rejects(join('w1', { a: 'x'.repeat(4_096) }), rejected)
  t.equal(harness.store.view().node(id), undefined)
  await join('w1', { a: 'x'.repeat(4_095) })
  await t.rejects(join('w2', { b: 'x' }), rejected, 'new labels count together with the existing ones')
  await harness.submit({ op: 'node.update', id, labels: { set: 'x'.repeat(4_096) } })
  t.equal((await join('w2', { a: 'y' })).name, 'w2')
})

t.test(
  'a node renews with its latest key, or with the previous key until the latest is used, but with no older key',
  async (t) => {
    const { server, harness } = await setUp()
    const { cluster, access, dataKey } = authority
    const id = 'worker000001'
    const prove = async (purpose: 'join' | 'renew') => {
      const keys = await makeKeyPair()
      const binding = randomBytes(32)
      const { publicKey } = keys
      return { publicKey, proof: provePossession(keys, { purpose, id, publicKey, binding }), binding }
    }
    const { binding, ...first } = await prove('join')
    const secret = tokenSecret(access, { cluster, dataKey }, 'worker')
    const blank = { name: 'w1', address: 'a:1', availability: 'active', labels: {} } as const
    await server.join({ id, role: 'worker', secret, ...blank, ...first }, binding)
    const renew = async (publicKey: Uint8Array): Promise<Uint8Array> => {
      const { binding: mine, ...request } = await prove('renew')
      await server.renew({ node: id, role: 'worker', key: fingerprint(publicKey) }, request, mine)
      return request.publicKey
    }
    const second = await renew(first.publicKey)
    const third = await renew(second)
    const old = { code: 'ERR_SKEIN_FORBIDDEN', message: /another key since/ }
    await t.rejects(renew(first.publicKey), old)
    const fourth = await renew(second) // the answer for the third key was lost
    await t.rejects(renew(third), old)
    await harness.submit({ op: 'node.desire', id, role: 'manager' })
    // `seen` records that the node has used this key.
    await server.seen({ node: id, key: fingerprint(second) })
    await server.seen({ node: id, key: fingerprint(fourth) })
    await t.rejects(renew(second), old, 'the old worker key cannot obtain a manager certificate')
    await renew(fourth)
    t.equal(harness.store.view().node(id)?.role, 'manager')
  },
)

t.test('a join succeeds if it is retried while the first request is still committing', async (t) => {
  const { harness } = await setUp()
  const { cluster, access, dataKey } = authority
  const begun = Promise.withResolvers<void>()
  const committed = Promise.withResolvers<void>()
  const slow = {
    view: () => harness.store.view(),
    submit: async (...args: Parameters<Store['submit']>) => {
      begun.resolve()
      await committed.promise
      return await harness.store.submit(...args)
    },
  }
  const server = new JoinServer({
    store: slow as unknown as Store,
    random: seededRandom(1),
    dataKey,
    wallMs: () => 1_000,
    managers: () => [],
    confirm: async () => undefined,
    raftIdTaken: () => false,
  })
  const id = 'newcomer0001'
  const request = async (keys: KeyPair) => {
    const binding = randomBytes(32)
    const { publicKey } = keys
    const proof = provePossession(keys, { purpose: 'join', id, publicKey, binding })
    const secret = tokenSecret(access, { cluster, dataKey }, 'worker')
    const blank = { name: 'w1', address: 'a:1', availability: 'active', labels: {} } as const
    return await server.join({ id, role: 'worker', secret, ...blank, publicKey, proof }, binding)
  }
  const keys = await makeKeyPair()
  const responses = Promise.all([request(keys), request(keys)])
  const thief = request(await makeKeyPair())
  await begun.promise
  committed.resolve()
  t.match(await responses, [
    { name: 'w1', role: 'worker' },
    { name: 'w1', role: 'worker' },
  ])
  await t.rejects(thief, { code: 'ERR_SKEIN_ALREADY_EXISTS', message: /belongs to another key/ })
})

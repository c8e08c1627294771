/**
 * Tests access keys, which are revocable client credentials with one role: failover, expiry, revocation, backups, namespaces and
 * the audit trail. The peers are real, and run in virtual time on an in-memory network.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { type Client, type Peer, restoreBackup, writeBackup } from '../../../../lib/index.js'
import { parseAccessString } from '../../../../lib/protocol/security/index.js'
import { connect, eventually, freshDir, pass, startCluster, startPeer, type Teardown } from '../../support.js'

const rejected = (reason: string) => ({
  code: 'ERR_SKEIN_BAD_ACCESS_KEY',
  detail: { reason },
  message: /admin.* skein access create/,
})
const withAddressOf = (key: string, { address }: Pick<Peer, 'address'>): string => `${key.split('@')[0]}@${address}`

async function open(t: Teardown, key: string): Promise<Client> {
  const client = await connect(key, { logger: silentLogger })
  t.teardown(() => client.stop())
  return client
}

async function drain(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items);
}

t.test('a key works on every manager and after the leader’s death, until it is revoked', async (t) => {
  const first = await startPeer(t, { dir: freshDir(t) })
  const join = await first.invite('manager')
  const [second, third] = [await startPeer(t, { dir: freshDir(t), join }), await startPeer(t, { dir: freshDir(t), join })]
  const worker = await startPeer(t, { join: await first.invite('worker') })
  await eventually('three voters', async () => (await first.clusterStatus()).quorum.voters === 3)
  await first.namespaces.create({ name: 'shop' })
  const make = (name: string) => second.access.create({ name, role: 'deployer', namespace: 'shop' })
  const [ci, retained] = await Promise.all([make('ci'), make('kept')])
  // The anchor is the part of a key by which a client recognises the cluster's root CA.
  t.equal(parseAccessString(ci.key).anchor, parseAccessString(retained.key).anchor)
  await t.rejects(make('ci'), { code: 'ERR_SKEIN_ALREADY_EXISTS' })
  await t.rejects(connect(withAddressOf(ci.key, worker)), { message: /not as a manager that knows this access key/ })

  const ends: Promise<unknown>[] = []
  const clients = await Promise.all([first, second, third].map((peer) => open(t, withAddressOf(ci.key, peer))))
  for (const [index, client] of clients.entries()) {
    await client.configs.create({ name: `c${index}`, data: 'x' })
    const changes = client.watch()[Symbol.asyncIterator]()
    await changes.next()
    const messages = client.subscribe('news')
    await messages.ready
    const { signal } = await client.locks.acquire(`lock-${index}`)
    const lost = new Promise<Error>((resolve) => signal.addEventListener('abort', () => resolve(signal.reason)))
    ends.push(
      t.rejects(drain({ [Symbol.asyncIterator]: () => changes }), rejected('revoked')),
      t.rejects(drain(messages), rejected('revoked')),
    )
    ends.push(t.resolveMatch(lost, { message: /key shop\/ci was revoked/ }))
  }
  const used = await eventually('a use', async () => (await first.access.list()).items.find(({ lastUsedAt }) => lastUsedAt))
  t.match(used, { name: 'ci', namespace: 'shop', role: 'deployer', reach: 'namespace', createdBy: second.name })
  // The last use is recorded only to the hour.
  t.equal((used.lastUsedAt as Date).getTime() % 3_600_000, 0)

  await third.access.revoke('ci')
  for (const client of clients) await t.rejects(client.services.list(), rejected('revoked'))
  await Promise.all(ends)
  await eventually('the refusal in the trail', async () => {
    for await (const { by, action, namespace } of first.audit())
      if (by === 'key shop/ci' && action === 'connect') return namespace === 'shop'
    return false
  })

  const survivor = await open(t, retained.key)
  const peers = [first, second, third]
  const leader = await eventually('a leader', async () => peers.find((peer) => peer.status().leading))
  await leader.stop()
  await eventually('a write', () => survivor.configs.create({ name: 'after', data: 'x' }, { requestId: 'after' }))
  await t.rejects(connect(ci.key), rejected('revoked'))
})

t.test('keys survive a root CA rotation and a restore, and no file stores their secret', async (t) => {
  const [dir, files] = [freshDir(t), freshDir(t)]
  const old = await startPeer(t, { dir })
  await old.namespaces.create({ name: 'shop' })
  const admin = await old.access.create({ name: 'root', role: 'admin' })
  const gone = await old.access.create({ name: 'gone', role: 'viewer', namespace: 'shop' })
  await old.access.revoke(gone.id)
  const client = await open(t, admin.key)
  await client.ca.rotate()
  await eventually('the rotation’s end', async () => (await client.ca.show()).roots[1]?.state === 'retired')
  const later = await (await eventually('a new link', () => open(t, admin.key))).access.create({
    name: 'later',
    role: 'coordinator',
    namespace: 'shop',
  })
  t.not(parseAccessString(later.key).anchor, parseAccessString(admin.key).anchor, 'a new root has a new anchor')

  const file = join(files, 'backup')
  await writeBackup(file, old.backup({ passphrase: 'a passphrase' }))
  const unsaved = await old.access.create({ name: 'unsaved', role: 'viewer' })
  await old.stop()
  const secret = Buffer.from(parseAccessString(admin.key).secret)
  const stored = readdirSync(dir, { recursive: true, withFileTypes: true }).filter((each) => each.isFile())
  t.same(
    stored.filter((each) => readFileSync(join(each.parentPath, each.name)).includes(secret)),
    [],
  )

  const fresh = await startPeer(t, {
    dir: (await restoreBackup(file, { dir: join(files, 'new'), passphrase: 'a passphrase' })).dir,
  })
  const { items } = await (await open(t, withAddressOf(admin.key, fresh))).access.list()
  t.match(items, { length: 2, 0: { name: 'root', reach: 'cluster' }, 1: { name: 'later', namespace: 'shop' } })
  await (await open(t, withAddressOf(later.key, fresh))).kv.get('any')
  await t.rejects(connect(withAddressOf(gone.key, fresh)), rejected('revoked'))
  await t.rejects(connect(withAddressOf(unsaved.key, fresh)), rejected('unknown'))
})

t.test(
  'a namespace admin manages only its own keys, and keys stop working when they expire or their namespace is removed',
  async (t) => {
    const peer = await startPeer(t, {})
    await peer.namespaces.create({ name: 'shop', quota: { accessKeys: 2 } })
    await peer.access.create({ name: 'root', role: 'admin' })
    const warnings: string[] = []
    const onWarning = (text: string) => void warnings.push(text)
    t.match(await peer.access.create({ name: 'ci', role: 'deployer' }, { onWarning }), { reach: 'namespace' })
    t.match(warnings.splice(0), [/effectively a cluster admin/])
    const boss = await peer.namespace('shop').access.create({ name: 'boss', role: 'admin' }, { requestId: 'once', onWarning })
    t.strictSame(warnings, [])
    await t.rejects(peer.namespace('shop').access.create({ name: 'boss', role: 'admin' }, { requestId: 'once' }), {
      code: 'ERR_SKEIN_ALREADY_EXISTS',
      message: /cannot be shown again/,
    })

    const shop = await open(t, boss.key)
    t.match(await shop.access.create({ name: 'ci', role: 'admin' }), {
      namespace: 'shop',
      reach: 'namespace',
      createdBy: 'key shop/boss',
    })
    await t.rejects(shop.access.create({ name: 'x', role: 'viewer' }), { code: 'ERR_SKEIN_OVER_QUOTA' })
    await t.rejects(shop.access.create({ name: 'x', role: 'admin', namespace: 'default' }), { code: 'ERR_SKEIN_FORBIDDEN' })
    await t.rejects(shop.access.revoke('root'), { code: 'ERR_SKEIN_NOT_FOUND' })
    await t.rejects(peer.access.revoke('ci'), { code: 'ERR_SKEIN_AMBIGUOUS', message: /default, shop|shop, default/ })
    await shop.access.revoke('ci')

    const ofDefault = await open(t, (await peer.access.create({ name: 'less', role: 'admin', namespace: 'default' })).key)
    t.same(
      (await ofDefault.access.list()).items.map(({ name }) => name),
      ['ci', 'less'],
    )
    await t.rejects(ofDefault.access.revoke('root'), { code: 'ERR_SKEIN_NOT_FOUND' })

    const brief = await shop.access.create({ name: 'brief', role: 'viewer', expiresInMs: 1_500 })
    await t.rejects(
      open(t, brief.key).then((client) => drain(client.watch())),
      rejected('expired'),
    )

    await peer.namespaces.remove('shop')
    await peer.namespaces.create({ name: 'shop' })
    await t.rejects(shop.services.list(), rejected('revoked'))
    t.same((await peer.namespace('shop').access.list()).items, [])
  },
)

t.test(
  "a namespace's audit trail records the permissions it was granted, and a key that the cluster admin revokes by id",
  async (t) => {
    const peer = await startPeer(t, {})
    await peer.namespaces.create({ name: 'shop', allow: ['privileged', 'devices'] })
    await peer.access.revoke((await peer.access.create({ name: 'ci', role: 'viewer', namespace: 'shop' })).id)
    const entries: unknown[] = []
    for await (const entry of peer.namespace('shop').audit()) entries.push(entry)
    t.match(entries, [
      { detail: 'allow devices privileged' },
      { action: 'access.create' },
      { action: 'access.revoke', name: 'ci' },
    ])
  },
)

t.test("the cluster's admin follows a namespace's trail beyond its removal", async (t) => {
  const peer = await startPeer(t, {})
  await peer.namespaces.create({ name: 'shop' })
  const trail = peer.namespace('shop').audit({ follow: true })[Symbol.asyncIterator]()
  await trail.next()
  await peer.namespaces.remove('shop')
  t.match(await trail.next(), { value: { action: 'namespaces.remove' } })
  await trail.return?.()
  await t.rejects(drain(peer.namespace('typo').audit()), { code: 'ERR_SKEIN_NOT_FOUND' })
})

t.test('a viewer reading a stack adds no refusal to the audit trail, but listing secrets does', async (t) => {
  const peer = await startPeer(t, {})
  const services = { web: { 'x-skein-driver': 'inline', command: 'web' } }
  await peer.stacks.deploy({ name: 'shop', text: JSON.stringify({ services }) }, { wait: false })
  const viewer = await open(t, (await peer.access.create({ name: 'board', role: 'viewer' })).key)
  const rejections = async () => {
    const found: string[] = []
    for await (const { outcome, text } of peer.audit()) if (outcome === 'refused') found.push(text)
    return found
  }
  t.match(await viewer.stacks.get('shop'), { secrets: [] })
  t.strictSame(await rejections(), [])
  await t.rejects(viewer.secrets.list(), { code: 'ERR_SKEIN_FORBIDDEN' })
  t.match(await rejections(), [/secrets\.list/])
})

t.test("a namespace's key checks the health of that namespace", async (t) => {
  const { client } = await startCluster(t, { managers: 1 })
  const unplaced = { name: 'web', task: { image: 'web' }, placement: { constraints: ['node.name==none'] } }
  for (const name of ['shop', 'blog']) await client.namespaces.create({ name })
  const monitor = await connect((await client.access.create({ name: 'monitor', role: 'viewer', namespace: 'shop' })).key)
  t.teardown(() => monitor.stop())
  await client.namespace('blog').services.create(unplaced)
  await pass(10_000)
  const { safe, findings } = await monitor.doctor({ health: true })
  t.equal(safe, true, "another namespace's outage does not count")
  t.match(findings.at(-1), { unknown: true, text: /nodes/ }, 'it says what was not checked')
  await client.namespace('shop').services.create(unplaced)
  await pass(10_000)
  t.match(await monitor.doctor({ health: true }), { safe: false })
  await t.rejects(monitor.doctor(), { code: 'ERR_SKEIN_FORBIDDEN' }, 'only the admin learns whether a peer may stop')
})

t.test("a namespace's health check fails if the quorum is lost while it runs", async (t) => {
  const { client, managers } = await startCluster(t, { options: { managers: 3 } })
  const monitor = await connect((await client.access.create({ name: 'monitor', role: 'viewer' })).key)
  t.teardown(() => monitor.stop())
  const survivor = managers.find(({ peer }) => !peer.leading)
  for (const manager of managers) if (manager !== survivor) await manager.stop()
  t.match(await monitor.doctor({ health: true }), { safe: false })
})

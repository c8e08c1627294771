/**
 * Tests writing the cluster state to an encrypted backup file, and restoring that file into a data directory, which bootstraps a
 * new cluster.
 */
import { copyFile, readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { connect, type Peer, restoreBackup, writeBackup } from '../../../../lib/index.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'

const passphrase = 'correct horse'

/** Prints its secret and keeps running. */
const printSecretCommand = ['sh', '-c', 'cat "$SKEIN_SECRETS/password"; echo; exec sleep 1000']

async function nodesRunning(peer: Peer, service: string): Promise<readonly string[]> {
  const { items } = await peer.tasks.list({ service })
  return items.filter(({ observed }) => observed === 'running').map(({ nodeName }) => nodeName ?? '')
}

async function firstLine(peer: Peer, service: string): Promise<string | undefined> {
  for await (const { text } of peer.services.logs(service)) return text
  return undefined
}

t.test(
  'a backup taken during writes bootstraps a new cluster: services run, nodes regain their labels, versions only rise',
  { timeout: 180_000 },
  async (t) => {
    const m1 = await startPeer(t, { name: 'm1', dir: freshDir(t) })
    const manager = await m1.invite('manager')
    const m2 = await startPeer(t, { name: 'm2', dir: freshDir(t), join: manager })
    const m3 = await startPeer(t, { name: 'm3', dir: freshDir(t), join: manager })
    const w1 = await startPeer(t, { name: 'w1', join: await m1.invite('worker') })
    await m1.nodes.label('w1', { zone: 'eu' })
    await m1.nodes.label('m2', { rack: '7' })
    await m1.nodes.pause('m2')
    await m1.secrets.create({ name: 'password', data: 'hunter2' })
    await m1.configs.create({ name: 'motd', data: 'welcome' })
    await m1.networks.create({ name: 'front' })
    const task = { command: printSecretCommand, secrets: ['password'], configs: ['motd'], networks: ['front'] }
    const placement = { constraints: ['node.labels.zone == eu'] }
    await m1.services.create({ name: 'teller', task, placement })
    await eventually('it runs', async () => (await nodesRunning(m1, 'teller')).length === 1)

    const follower = [m2, m3].find(({ leading }) => !leading) as Peer
    const writes = new AbortController()
    let count = 0
    let lastVersion = 0
    const writing = (async () => {
      while (!writes.signal.aborted) lastVersion = await m1.kv.put('count', String(++count))
    })()
    await eventually('it writes', async () => count > 20)
    const acknowledged = count - 1
    const file = join(freshDir(t), 'cluster.backup')
    await writeBackup(file, follower.backup({ passphrase }))
    t.equal((await stat(file)).mode & 0o777, 0o600)
    await eventually('the old cluster goes on writing', async () => count > acknowledged + 100)
    writes.abort()
    await writing

    const duringWrites = join(freshDir(t), 'follower.backup')
    await copyFile(file, duringWrites)
    const operator = await connect(manager)
    t.teardown(() => operator.stop())
    const size = await writeBackup(file, operator.backup({ passphrase }))
    t.equal((await stat(file)).size, size, 'an operator’s backup replaces the first file')
    await t.rejects(writeBackup(file, w1.backup({ passphrase })), { code: 'ERR_SKEIN_FORBIDDEN' })
    await t.rejects(writeBackup(file, m1.backup({ passphrase: '' })), { code: 'ERR_SKEIN_INVALID_OPTION' })
    const aborted = writeBackup(file, m1.backup({ passphrase, signal: AbortSignal.abort() }))
    await t.rejects(aborted, { code: 'ERR_SKEIN_ABORTED' })
    t.equal((await stat(file)).size, size, 'a failed backup leaves the previous file intact')
    t.same(await readdir(join(file, '..')), ['cluster.backup'], 'no temporary file is left')

    const dir = join(freshDir(t), 'new')
    const restored = await restoreBackup(duringWrites, { dir, passphrase, name: 'm1' })
    t.match(restored, {
      services: 1,
      keys: 1,
      secrets: 1,
      configs: 1,
      nodes: ['m2', 'w1'],
      backup: { cluster: m1.status().cluster },
    })
    const restoredPeer = await startPeer(t, { dir })
    t.not(restoredPeer.status().cluster, m1.status().cluster)
    t.equal(restoredPeer.name, 'm1')
    const entry = await restoredPeer.kv.get('count')
    t.ok(Number(Buffer.from(entry?.value ?? '').toString()) >= acknowledged, 'the backup includes earlier acknowledged writes')
    t.ok((entry?.version ?? 0) > lastVersion, 'restored versions exceed all those of the old cluster')
    t.ok((await restoredPeer.kv.put('count', 'new')) > (entry?.version ?? 0), 'and so is the next')
    t.match(await restoredPeer.nodes.get('w1'), { state: 'down', labels: { zone: 'eu' } })

    const invitation = await restoredPeer.invite('worker')
    t.not(invitation.split('@')[0], (await m1.invite('worker')).split('@')[0])
    await startPeer(t, { name: 'w1', dir: freshDir(t), join: invitation })
    t.match(await restoredPeer.nodes.get('w1'), { labels: { zone: 'eu' }, availability: 'active' })
    await eventually(
      'the service runs where its label is',
      async () => (await nodesRunning(restoredPeer, 'teller')).join() === 'w1',
    )
    await eventually('with its secret', async () => (await firstLine(restoredPeer, 'teller')) === 'hunter2')
    await startPeer(t, { name: 'm2', join: await restoredPeer.invite('manager') })
    t.match(await restoredPeer.nodes.get('m2'), { role: 'manager', labels: { rack: '7' }, availability: 'pause' })

    await restoredPeer.stop()
    const again = await startPeer(t, { dir })
    t.equal(Buffer.from((await again.kv.get('count'))?.value ?? '').toString(), 'new', 'the restored manager restarts normally')
  },
)

t.test('a restore that cannot be done names the reason and the remedy, and changes nothing', { timeout: 120_000 }, async (t) => {
  const used = freshDir(t)
  const peer = await startPeer(t, { dir: used })
  await peer.kv.put('colour', 'blue')
  const home = freshDir(t)
  const file = join(home, 'a.backup')
  await writeBackup(file, peer.backup({ passphrase }))
  const dir = join(home, 'new')
  const restore = (from: string, to: string, secret = passphrase) => restoreBackup(from, { dir: to, passphrase: secret })

  await t.rejects(restore(file, used), {
    code: 'ERR_SKEIN_DIR_IN_USE',
    message: /a peer runs on it; restore into a new directory/,
  })
  t.equal(Buffer.from((await peer.kv.get('colour'))?.value ?? '').toString(), 'blue')
  const full = t.testdir({ 'notes.txt': 'mine' })
  await t.rejects(restore(file, full), { code: 'ERR_SKEIN_PRECONDITION', message: /not empty \(notes.txt\)/ })
  t.same(await readdir(full), ['notes.txt'])

  const intact = await readFile(file)
  await writeFile(join(home, 'cut.backup'), intact.subarray(0, intact.length - 1))
  const bad = [
    [file, 'another', 'ERR_SKEIN_LOCKED', /does not decrypt the backup/],
    [join(home, 'cut.backup'), passphrase, 'ERR_SKEIN_CORRUPT', /is truncated/],
    [join(full, 'notes.txt'), passphrase, 'ERR_SKEIN_INVALID_OPTION', /not a backup/],
    [join(home, 'none.backup'), passphrase, 'ERR_SKEIN_INVALID_OPTION', /cannot be read/],
  ] as const
  for (const [from, secret, code, message] of bad) await t.rejects(restore(from, dir, secret), { code, message })
  t.same((await readdir(home)).sort(), ['a.backup', 'cut.backup'], 'no directory was made')

  const empty = t.testdir({ empty: {} })
  t.equal((await restore(file, join(empty, 'empty'))).keys, 1, 'an existing empty directory is accepted')
  await t.rejects(restore(file, join(empty, 'empty')), { code: 'ERR_SKEIN_PRECONDITION' }, 'but not twice')

  const missing = writeBackup(join(home, 'no', 'a.backup'), peer.backup({ passphrase }))
  await t.rejects(missing, { code: 'ERR_SKEIN_INVALID_OPTION', message: /its directory does not exist/ })
  await t.rejects(writeBackup(full, peer.backup({ passphrase })), {
    code: 'ERR_SKEIN_INVALID_OPTION',
    message: /is not a regular file/,
  })
})

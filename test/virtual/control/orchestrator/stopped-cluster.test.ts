/**
 * Tests that a stopped service stays stopped when the cluster is restored from a backup, and that stopping needs feature level 8.
 * The feature level numbers the set of features that all managers support, and `holdLabel` keeps it lower. `pass(ms)` advances
 * virtual time.
 */
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { makeFoundingToken, type Peer, restoreRun } from '../../../../lib/index.js'
import { holdLabel } from '../../../../lib/model/level.js'
import { eventually, freePorts, freshDir, pass, startPeer } from '../../support.js'

const task = { driver: 'process', command: ['sleep'] }

t.test('a restored cluster leaves the service stopped', async (t) => {
  const [source, dir] = [{ url: pathToFileURL(freshDir(t)).href, passphrase: 'correct horse' }, freshDir(t)]
  const old = await startPeer(t, { name: 'old' })
  await old.services.create({ name: 'db', task, mode: { replicas: 2 } }, { wait: true })
  const { stopped } = await old.services.stop('db', { wait: true })
  await old.backups.run(source)
  await restoreRun({ ...source, dir, name: 'new' })
  const peer = await startPeer(t, { dir })
  await pass(10_000)
  t.strictSame([(await peer.services.get('db')).stopped, (await peer.tasks.list()).items], [stopped, []])
  t.match(await peer.services.start('db', { wait: true }), { running: 2 })
})

t.test('below feature level 8, a stop is refused with the required level, but a restart works', async (t) => {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const options = { join: `skein://${makeFoundingToken()}@${addresses.join()}`, expect: 3, labels: { [holdLabel]: '7' } }
  const [peer] = (await Promise.all(addresses.map((listen) => startPeer(t, { ...options, listen })))) as [Peer]
  await eventually('the level is 7', async () => (await peer.clusterStatus()).level === 7)
  const source = { name: 'shop', text: 'services: { db: { command: sleep } }' }
  await peer.stacks.deploy(source, { start: true })
  const rejection = { message: /service\.stop.*level 8/, detail: { reason: 'upgrade-required' } }
  await t.rejects(peer.stacks.stop('shop'), rejection)
  t.match(await peer.stacks.restart('shop'), { services: [{ running: 1, specVersion: 2 }] })
})

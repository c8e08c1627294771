/** Tests that a stopped service stays stopped when the cluster is restored from a backup. `pass(ms)` advances virtual time. */
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { restoreRun } from '../../../../lib/index.js'
import { freshDir, pass, startPeer } from '../../support.js'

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

/**
 * In a test restore of a backup (a "rehearsal"), a service's tasks are held back until `rebuild.start`. Tests that this wait does
 * not count towards an update's progress deadline. `pass(ms)` advances virtual time.
 */
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { restoreRun } from '../../../../lib/index.js'
import { eventually, freshDir, pass, startPeer } from '../../support.js'

t.test('an update is not rolled back while the rebuild holds its tasks', async (t) => {
  const [source, dir] = [{ url: pathToFileURL(freshDir(t)).href, passphrase: 'correct horse' }, freshDir(t)]
  const old = await startPeer(t, { name: 'old' })
  const [placement, update] = [{ constraints: ['node.name==old'] }, { monitorMs: 1_000, progressDeadlineMs: 5_000 }]
  await old.services.create({ name: 'db', task: { driver: 'process', command: ['sleep'] }, placement, update }, { wait: true })
  await old.backups.run(source)
  await restoreRun({ ...source, dir, name: 'new', rehearse: true })
  const peer = await startPeer(t, { dir })
  await peer.services.update('db', (spec) => ({ ...spec, placement: {} }))
  await pass(15_000)
  t.match((await peer.services.get('db')).rollout, { phase: 'updating', reason: /^slot 1 is paused for the rehearsal/ })
  await peer.rebuild.start('db')
  await eventually('the update completes', async () => (await peer.services.get('db')).rollout?.phase === 'completed')
})

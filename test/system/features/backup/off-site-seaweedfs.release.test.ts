/**
 * Tests an off-site backup's whole lifecycle on SeaweedFS, a real S3 server: it is written, verified, pruned, and restored on
 * another machine. Everything runs in a sandbox (the lab).
 */
import t from 'tap'
import { createPeer, dockerDriver, listBackups, restoreRun, verifyBackup } from '../../../../lib/index.js'
import { shellIn } from '../../../support/databases.js'
import { enterLab, eventually } from '../../../support/engine.js'
import { startSeaweedfs, withoutSeaweedfs } from '../../../support/seaweedfs.js'

const lab = await enterLab()

t.test('backups work on SeaweedFS', { skip: withoutSeaweedfs, timeout: 600_000 }, async (t) => {
  const [s3, old, fresh] = await Promise.all([startSeaweedfs(t, lab.dir()), lab.startEngine(), lab.addMachine().startEngine()])
  await Promise.all([old.importBusybox(), fresh.importBusybox()])
  const target = { url: "s3://vault/shop's (new) a+b&c/ü", s3, passphrase: 'a long passphrase' }
  const start = async ({ dir, socket }: typeof old) => {
    const peer = await createPeer({ name: 'm', dir: `${dir}/skein`, drivers: [dockerDriver({ socket })] })
    t.teardown(() => peer.stop())
    return peer
  }
  const peer = await start(old)
  const mounts = [{ type: 'volume', source: 'rows', target: '/rows' } as const]
  const task = { image: 'busybox', command: ['sleep', '9999'], mounts, stopGraceMs: 0 }
  await peer.services.create({ name: 'db', task, update: { monitorMs: 0 } }, { wait: true })
  const checksum = await shellIn(peer, 'db', 'head -c 40000000 /dev/urandom >/rows/big; sha256sum /rows/big')
  await peer.kv.put('key', 'value')

  const { name: first } = await peer.backups.run(target)
  t.match(await verifyBackup(target), { name: first, volumes: ['rows'] })
  await peer.backups.schedule({ ...target, cron: '* * * * * *', keep: { last: 1, daily: 0, weekly: 0 } })
  await eventually('retention removes it', async () => (await listBackups(target)).every(({ name }) => name !== first))
  await peer.backups.unschedule()
  await t.rejects(listBackups({ ...target, s3: { ...s3, secretAccessKey: 'another' } }), /the key is wrong/)
  await t.rejects(listBackups({ url: 's3://absent/shop', s3 }), /the bucket does not exist/)
  await peer.stop()

  // Restores the cluster state from the backup into a new data directory.
  await restoreRun({ ...target, dir: `${fresh.dir}/skein` })
  const restored = await start(fresh)
  await restored.rebuild.restoreVolumes(target)
  await eventually('the task runs', async () => (await restored.services.get('db')).running === 1)
  t.equal(await shellIn(restored, 'db', 'sha256sum /rows/big'), checksum)
  t.equal(await restored.kv.getText('key'), 'value')
})

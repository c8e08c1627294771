// Tests that this build opens the directories and backups of a cluster that was upgraded through every release since 0.4.0, and
// that the last release then refuses the directory. `ReleaseYard` unpacks that release.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { releaseLevel } from '../../../../lib/base/version.js'
import { restoreBackup, restoreRun } from '../../../../lib/index.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'
import { lacksRelease, lastRelease } from '../../../support/earlier-releases.js'
import { ReleaseYard, unpackDataOf } from '../../releases.js'

const [skip, timeout] = [lacksRelease(lastRelease), 120_000]
t.setTimeout(4 * timeout)

// Each release continued the cluster of the one before, and added a stack. The key counts are those that it reports itself.
for (const [release, ordinal, keyCount] of [
  ['0.7.0', 'five', 3_303],
  ['0.8.0', 'six', 3_304],
  ['0.9.0', 'seven', 3_304],
  ['0.10.0', 'eight', 3_304],
] as const)
  for (const source of ['directory', 'backup file', 'off-site backup'])
    t.test(`the ${source} of ${release} opens whole`, { timeout }, async (t) => {
      const data = freshDir(t)
      unpackDataOf(release, data)
      const dir = join(data, source === 'directory' ? 'm1' : 'restored')
      const restore = { dir, passphrase: `release ${ordinal} backup` }
      if (source === 'backup file') await restoreBackup(join(data, 'cluster.backup'), restore)
      if (source === 'off-site backup') await restoreRun({ ...restore, url: pathToFileURL(join(data, 'off-site')).href })
      const peer = await startPeer(t, { dir, httpPort: 0, httpsPort: 0, publishAddress: '127.0.29.2' })
      await eventually('the level rises', async () => (await peer.clusterStatus()).level === releaseLevel)
      const all = peer.namespace('*')
      let keys = 0
      for await (const _ of all.kv.list('')) keys++
      t.equal(keys, keyCount)
      const names = (await all.services.list()).items.map(({ name }) => name)
      t.same(
        ['agent', 'report', 'web', 'z_site', `${ordinal}_web`].filter((name) => !names.includes(name)),
        [],
      )
    })

t.test(`${lastRelease} refuses its directory once the level has risen`, { skip, timeout }, async (t) => {
  const yard = new ReleaseYard(lastRelease)
  t.teardown(() => yard.close())
  unpackDataOf(lastRelease, yard.dir)
  const dir = yard.peerDir('m1')
  const peer = await startPeer(t, { dir, httpPort: 0, httpsPort: 0, publishAddress: '127.0.29.2' })
  // The feature level is the set of features that all managers support. `releaseLevel` is that of this build.
  await eventually('the level rises', async () => (await peer.clusterStatus()).level === releaseLevel)
  await peer.stop()

  const args = [yard.cli(lastRelease), 'up', '--dir', dir, '--no-docker']
  t.match(spawnSync(process.execPath, args, { encoding: 'utf8', timeout }), {
    status: 1,
    stderr: `a newer release has used it; this one is ${lastRelease}`,
  })
})

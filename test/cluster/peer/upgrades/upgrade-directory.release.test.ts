// Tests that this build opens a checked-in data directory that has been upgraded through every release since 0.4.0, and that the
// last release then refuses it. `ReleaseYard` unpacks that release.
import { spawnSync } from 'node:child_process'
import t from 'tap'
import { releaseLevel } from '../../../../lib/base/version.js'
import { lacksRelease, lastRelease } from '../../../support/earlier-releases.js'
import { ReleaseYard, unpackDataOf } from '../../releases.js'
import { eventually, startPeer } from '../../support.js'

const [skip, timeout] = [lacksRelease(lastRelease), 120_000]
t.setTimeout(timeout)

t.test(`the directory of ${lastRelease} opens whole, and that release refuses it afterwards`, { skip, timeout }, async (t) => {
  const yard = new ReleaseYard(lastRelease)
  t.teardown(() => yard.close())
  unpackDataOf(lastRelease, yard.dir)
  const dir = yard.peerDir('m1')
  const peer = await startPeer(t, { dir, httpPort: 0, httpsPort: 0, publishAddress: '127.0.29.2' })
  // The feature level is the set of features that all managers support. `releaseLevel` is that of this build.
  await eventually('the level rises', async () => (await peer.clusterStatus()).level === releaseLevel)
  // The checked-in directory holds these keys and services, across all namespaces (`*`).
  const all = peer.namespace('*')
  let keys = 0
  for await (const _ of all.kv.list('')) keys++
  t.equal(keys, 3_304)
  t.same(
    (await all.services.list()).items.map(({ name }) => name),
    ['agent', 'five_web', 'r_web', 'report', 'seven_migrate', 'seven_web', 'six_web', 'web', 'z_site'],
  )
  await peer.stop()

  const args = [yard.cli(lastRelease), 'up', '--dir', dir, '--no-docker']
  t.match(spawnSync(process.execPath, args, { encoding: 'utf8', timeout }), {
    status: 1,
    stderr: `a newer release has used it; this one is ${lastRelease}`,
  })
})

/**
 * Tests that this build reads the data that release 0.7.0 wrote. `storedFormat(format, passphrase)` locates the checked-in
 * fixtures, whose contents are the values expected below. Each of `sources` creates a manager's data directory from one of them,
 * a directory or a backup.
 */
import { join } from 'node:path'
import t from 'tap'
import { verifyBackup } from '../../../../lib/index.js'
import { freshDir, startPeer } from '../../../support/cluster.js'
import { storedFormat } from './stored-format.js'

const { offSite, sources } = storedFormat(7, 'format seven backup')
const timeout = 120_000
t.setTimeout(4 * timeout)

for (const [source, restore] of Object.entries(sources))
  t.test(`the ${source} opens whole`, { timeout }, async (t) => {
    const dir = join(freshDir(t), 'm1')
    await restore(dir)
    const peer = await startPeer(t, { dir, httpPort: 0, httpsPort: 0, publishAddress: '127.0.0.1' })
    const versions = new Set<number>()
    for await (const { version } of peer.kv.list('app/')) versions.add(version)
    t.equal(versions.size, 200)
    t.equal(await peer.kv.getText('app/key-199'), 'value 199 äöü')
    t.equal(await peer.secrets.matches('db-password', 'hunter2'), true)
    t.match((await peer.services.get('notes')).spec, { backupModes: [{ target: '/notes', mode: 'live' }] })
    t.match((await peer.services.get('shop_web')).spec, { routes: [{ assets: '/assets' }] })
    t.match((await peer.stacks.history('shop')).items, [{ number: 1 }])
    // The directory remembers the request ids that deduplicate retries, so reusing one for a different write is rejected.
    if (source === 'directory')
      await t.rejects(peer.kv.put('other', '', { requestId: 'put-0' }), { code: 'ERR_SKEIN_INVALID_OPTION' })
  })

t.test("the off-site backup's volume verifies", async (t) => {
  t.match(await verifyBackup(offSite), { volumes: ['notes'] })
})

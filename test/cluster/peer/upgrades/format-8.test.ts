/**
 * Tests that this build reads the data that release 0.8.0 wrote. `storedFormat(format, passphrase)` locates the checked-in
 * fixtures, whose contents are the values expected below. Each of `sources` creates a manager's data directory from one of them,
 * a directory or a backup.
 */
import { join } from 'node:path'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { systemClock } from '../../../../lib/base/system.js'
import { verifyBackup } from '../../../../lib/index.js'
import { createPeerOver } from '../../../../lib/peer/peer.js'
import { freshDir } from '../../../support/cluster.js'
import { realNetwork } from '../../test-nodes.js'
import { storedFormat } from './stored-format.js'

const { offSite, sources } = storedFormat(8, 'format eight backup')
const timeout = 120_000
t.setTimeout(4 * timeout)

/**
 * Starts a peer whose wall clock is `sinceMs` behind. The default is the hour after the fixture was written, so that its retired
 * volume, which is out of use and kept only for a limited time, has not expired.
 */
function open(dir: string, sinceMs = Date.now() - Date.parse('2027-01-01T07:51:00Z')) {
  return createPeerOver(realNetwork({ ...systemClock, wallMs: () => Date.now() - sinceMs }), { dir, logger: silentLogger })
}

for (const [source, restore] of Object.entries(sources))
  t.test(`the ${source} opens whole`, { timeout }, async (t) => {
    const dir = join(freshDir(t), 'm1')
    await restore(dir)
    await using peer = await (source === 'directory' ? open(dir) : open(dir, 0))
    t.equal(await peer.kv.getText('app/key-199'), 'value 199 äöü')
    t.equal(await peer.secrets.matches('db-password', 'hunter2'), true)
    t.match(await peer.caches.status(), { cacheBytes: 32 * 2 ** 20 })
    t.match((await peer.queues.schedules('mail')).items, [{ id: 'digest', cron: '0 0 29 2 *' }])
    t.match(await peer.namespaces.get('team'), { blockMetadata: true })
    t.match((await peer.stacks.get('shop')).services, [{ stopped: Object }, { stopped: Object }])
    t.match((await peer.stacks.history('blog')).items.at(-1), { number: 1 })
    if (source !== 'directory') return
    t.match(await peer.volumes.get('/skein-image/data@shop_db.1'), { nodeName: 'm1' })
    t.match((await peer.volumes.copies()).items, [{ volumes: ['shop_notes'], isPinned: true }])
    t.match((await peer.volumes.copies({ retired: true })).items, [{ volumes: ['/skein-image/data@blog_db.1'] }])
  })

t.test("the off-site backup's volume and project file verify", async (t) => {
  t.match(await verifyBackup(offSite), { volumes: ['shop_notes'], projectFiles: ['/srv/shop/web.conf'] })
})

/**
 * Tests that this build reads the data that release 0.9.0 wrote, and that 0.8.0 rejects it. The checked-in fixtures come from a
 * cluster with two stacks: `blog` in Compose mode, and `shop` on a routed network, which was stopped during a migration. Each of
 * `sources` creates a manager's data directory from one fixture. `ReleaseYard` unpacks the older release.
 */
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createPeer, verifyBackup } from '../../../../lib/index.js'
import { modeOfService } from '../../../../lib/model/stacks/stack-mode.js'
import { freshDir } from '../../../support/cluster.js'
import { lacksRelease } from '../../../support/earlier-releases.js'
import { ReleaseYard } from '../../releases.js'
import { storedFormat } from './stored-format.js'

const { stored, offSite, sources } = storedFormat(9, 'format nine backup')
const timeout = 120_000
t.setTimeout(4 * timeout)

const open = (dir: string) => createPeer({ dir, logger: silentLogger })

for (const [source, restore] of Object.entries(sources))
  t.test(`the ${source} opens whole`, { timeout }, async (t) => {
    const dir = join(freshDir(t), 'm1')
    await restore(dir)
    await using peer = await open(dir)
    t.equal(await peer.kv.getText('app/key-199'), 'value 199 äöü')
    t.equal(await peer.secrets.matches('db-password', 'hunter2'), true)
    t.match(await peer.queues.job('mail', 'welcome'), { state: 'waiting' })
    t.match((await peer.queues.schedules('mail')).items, [{ id: 'digest', cron: '0 0 29 2 *' }])
    t.match(await peer.namespaces.get('team'), { quota: { routedNetworks: 2 } })
    t.match(await peer.networks.get('shop_default'), { routed: true, subnet: '10.78.192.0/20' })
    t.match(await peer.services.get('shop_db'), { stopped: Object, spec: { endpointMode: 'dnsrr' } })
    t.match(await peer.services.get('shop_migrate'), { cancelled: true })
    t.match(await peer.services.get('shop_report'), { spec: { restart: { delayMs: 604_800_000 } } })
    t.equal((await peer.stacks.history('shop')).items.length, 3)
    t.equal(modeOfService((await peer.services.get('blog_web')).spec), 'compose')
  })

t.test("the off-site backup's volume and project file verify", async (t) => {
  t.match(await verifyBackup(offSite), { volumes: ['blog_notes'], projectFiles: ['/srv/blog/web.conf'] })
})

t.test(
  'release 0.8.0 rejects the directory as too new, and changes no data',
  { skip: lacksRelease('0.8.0'), timeout },
  async (t) => {
    const yard = new ReleaseYard('0.8.0')
    t.teardown(() => yard.close())
    const dir = yard.peerDir('m1')
    await sources.directory(dir)
    const args = [yard.cli('0.8.0'), 'up', '--dir', dir, '--no-docker']
    t.match(spawnSync(process.execPath, args, { encoding: 'utf8', timeout }), {
      status: 1,
      stderr: /a newer release has used it; this one is 0\.8\.0/,
    })
    const segments = readdirSync(join(dir, 'raft/log')).map((name) => `raft/log/${name}`)
    for (const file of ['identity.json', 'keys.json', ...segments])
      t.ok(readFileSync(join(dir, file)).equals(readFileSync(join(stored, file))), file)
    await using peer = await open(dir)
    t.equal(await peer.kv.getText('app/key-0'), 'value 0 äöü')
  },
)

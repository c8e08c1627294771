/**
 * Tests `skein server upgrade` from the previous release to this build, on three Debian servers with real systemd and Docker.
 *
 * The harness installs the old release, and deploys a website, PostgreSQL in Compose mode, and a stack on a routed network.
 * During the upgrade, one client requests the site from every server, another inserts rows, and the routed containers call each
 * other. No request, insert or call may fail, a protected route must stay closed, and the table must hold as many rows as were confirmed. Neither the upgrade nor a
 * redeploy of the same files may replace a container. Afterwards, the cluster must enable this build's features, and the old
 * release must refuse an upgraded data directory.
 */

import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { releaseLevel, releaseVersion } from '../../../../../lib/base/version.js'
import { moverService } from '../../../../../lib/runtime/drivers/docker/labels.js'
import { withoutPostgres } from '../../../../support/databases.js'
import { lacksRelease, lastRelease } from '../../../../support/earlier-releases.js'
import { eventually } from '../../../../support/engine.js'
import { install } from '../../../../support/installation.js'
import { bootServers, serversBlocker } from '../../../../support/servers.js'
import { auditLedger, deployLedger, startLedger } from './ledger.js'
import { auditRing, deployRing, startRing } from './ring.js'
import { deploy, deployShop, visitor } from './site.js'
import { useRelease } from './support.js'

const skip = serversBlocker() ?? (withoutPostgres || lacksRelease(lastRelease))

t.test(`an upgrade from ${lastRelease} fails no request, and loses no data`, { skip }, async (t) => {
  const servers = await bootServers(3)
  t.teardown(() => servers.stop())
  const skein = async (line: string) => {
    const { code, stdout, stderr } = await servers.skein(line.split(' '))
    if (code !== 0) throw new Error(`skein ${line} exited with ${code}:\n${stderr}${stdout}`)
    return stdout
  }
  const onAll = (script: string) => Promise.all([1, 2, 3].map((n) => servers.on(n, script)))
  const versions = () => onAll('basename "$(readlink /opt/skein/current)" | cut -d- -f1')

  useRelease(servers, lastRelease)
  await skein(`server add admin@h1 admin@h2 admin@h3 --yes --routed --ssh-config ${servers.sshConfig}`)
  await servers.on(1, deploy)
  await startLedger(servers)
  await startRing(servers)
  await servers.on(3, 'cp -a "$(realpath /opt/skein/current)" /opt/earlier')
  t.same(await versions(), Array(3).fill(lastRelease))
  await eventually('the route works', () => onAll('curl -fsH Host:shop.test 127.0.0.1').catch(() => undefined))

  // Ignore the short-lived helper containers that read volumes.
  const containers = () => onAll(`docker ps --format '{{.ID}} {{.Names}}' | grep -v ' ${moverService}-' | sort`)
  const before = await containers()
  const visits = servers.start(['node', '-e', visitor])
  t.teardown(() => void visits.stdin.end())
  /** Replace the laptop's skein with this build, which the upgrade then sends to the servers. */
  install(join(servers.home, 'skein'))
  await skein('server upgrade --yes')
  // The feature level numbers the set of features that all managers support. `releaseLevel` is this build's.
  await eventually('the level rises', async () => JSON.parse(await skein('level show --format json')).level === releaseLevel)
  t.same(await versions(), Array(3).fill(releaseVersion))

  await servers.on(1, `cd shop; ${deployShop}`)
  await servers.on(1, deployLedger)
  await servers.on(1, deployRing)
  t.same(await containers(), before, 'neither the upgrade nor a deploy of the same files has replaced a container')

  const downgrade = 'setpriv --reuid skein --regid skein --clear-groups node /opt/earlier/dist/npm/cli.js up --dir /var/lib/skein'
  const output = await servers.on(3, `systemctl stop skein; ${downgrade} 2>&1; echo "exit $?"; systemctl start skein`)
  t.match(output, new RegExp(`a newer release has used it; this one is ${lastRelease}.*exit 1$`, 's'))
  await eventually('h3 is back', async () => (await servers.skein(['doctor', '--health'])).code === 0)

  const ledger = await auditLedger(servers)
  t.same(ledger.failed, [], `no insert has failed, and ${ledger.confirmed} were confirmed`)
  t.equal(ledger.stored, ledger.confirmed)
  const ring = await auditRing(servers)
  t.same(ring.failed, [], `no call on the routed network has failed, and ${ring.succeeded} succeeded`)
  visits.stdin.end()
  const { served, failed } = JSON.parse(await text(visits.stdout))
  t.same(failed, [], `no request has failed, and ${served} were served`)
  t.ok(served > 0)
})

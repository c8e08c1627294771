/**
 * Tests `skein server upgrade` under HTTP traffic, on three systemd servers that were installed by hand as the manual
 * describes. `servers.on(n, script)` runs as root on server hN. `useBuild` injects startup code into the build to be installed,
 * and `killUpgradeAt` kills an upgrade once its output matches and its callback has run.
 *
 * Each version has a folder in /opt/skein, and an upgrade switches the link `current`. The feature level numbers the set of
 * features that all managers support. A "hold" keeps it from rising, and an upgrade sets one while it runs.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { releaseLevel, releaseVersion } from '../../../../../lib/base/version.js'
import { eventually } from '../../../../support/cluster.js'
import { earlierUndici, lacksRelease, lastRelease, releaseArchive, unpack } from '../../../../support/earlier-releases.js'
import { bootServers, type Servers, serversBlocker } from '../../../../support/servers.js'
import { deploy, visitor } from './site.js'
import { killUpgradeAt, untilSwitched, useBuild } from './support.js'

const withoutRelease = lacksRelease(lastRelease)
const root = fileURLToPath(new URL('../../../../../..', import.meta.url))
const all = [1, 2, 3]

const install = `set -e; cd /usr/lib/node_modules; tar -xzf /root/skein.tgz; chmod +x skein/dist/npm/cli.js
  ln -s $PWD/skein/dist/npm/cli.js /usr/bin/skein; useradd --system --home-dir /var/lib/skein skein
  sed 's/^ExecStart=.*/& --name %H --keep-tasks/' skein/docs/skein-containers.service >/etc/systemd/system/skein-containers.service
  cat >/etc/skein.env; systemctl enable -q --now skein-containers
  until skein node ls --dir /var/lib/skein 2>&1 | grep -q "$(uname -n) .*ready"; do sleep 0.5; done`

async function installByManual(servers: Servers): Promise<void> {
  const [old, archive] = [join(servers.home, 'old'), join(servers.home, 'old.tgz')]
  mkdirSync(old)
  unpack(releaseArchive(lastRelease), join(old, 'skein'))
  const listed = execFileSync('npm', ['ls', '--omit=dev', '--omit=peer', '--all', '--parseable', '--package-lock-only'], {
    cwd: root,
  })
  const modules = String(listed).match(/node_modules\/.*/g) ?? []
  cpSync(earlierUndici, join(old, 'skein', 'node_modules', 'undici'), { recursive: true })
  const inSkein = ['--transform', 's,^node_modules,skein/node_modules,S']
  execFileSync('tar', [
    '-czf',
    archive,
    '--exclude=*.map',
    '--exclude=deps',
    ...inSkein,
    '-C',
    old,
    'skein',
    '-C',
    root,
    ...modules,
  ])
  let env = ''
  for (const n of all) {
    await servers.copy(n, archive, '/root/skein.tgz')
    await servers.on(n, install, env)
    env ||= `SKEIN_JOIN=${await servers.on(1, 'skein invite manager --dir /var/lib/skein')}\n`
  }
  // Deploys the website `shop_web` as three containers, and `clock` as a plain process.
  await servers.on(1, deploy)
}

t.test(`an upgrade from ${lastRelease}`, { skip: serversBlocker() ?? withoutRelease }, async (t) => {
  const servers = await bootServers(3)
  t.teardown(() => servers.stop())
  const skein = async (line: string) => {
    const { code, stdout, stderr } = await servers.skein(line.split(' '))
    t.comment(`skein ${line}\n${stderr}${stdout}`)
    return { code, text: stderr + stdout }
  }
  const onAll = (script: string) => Promise.all(all.map((n) => servers.on(n, script)))
  const versions = async () => (await onAll('basename "$(readlink /opt/skein/current)" | cut -d- -f1')).join()
  const containers = () =>
    onAll(`docker ps -q --filter label=skein.service.name=shop_web | xargs -r docker inspect -f '{{.Id}} {{.State.StartedAt}}'`)
  await installByManual(servers)
  t.match(await skein(`server add admin@h1 admin@h2 admin@h3 --yes --ssh-config ${servers.sshConfig}`), { code: 0 })
  const before = await containers()
  t.equal(before.join('\n').match(/^\w{64} /gm)?.length, 3)
  for (const n of all)
    await eventually('the route works', () => servers.on(n, 'curl -fsH Host:shop.test 127.0.0.1').catch(() => undefined))
  // Requests the site from every server until its stdin closes, and then prints the results as JSON.
  const visits = servers.start(['node', '-e', visitor])
  t.teardown(() => void visits.stdin.end())

  await t.test('the plan names the task that restarts, and changes nothing', async (t) => {
    const plan = await skein('server upgrade --plan')
    t.same(plan.text.match(/RESTART.*/g), ['RESTART the task clock.1: it is a process'])
    t.match(plan, {
      code: 0,
      text: /manager h\d from \S+-adopted.*manager h\d from \S+-adopted.*leader h\d from \S+-adopted.*backup goes to/s,
    })
    t.match(await skein('server upgrade'), { code: 2, text: /add --yes/ })
    t.same(await onAll('ls /opt/skein | grep -c ^0'), ['1', '1', '1'])
  })

  await t.test('the upgrade waits while managers cannot connect to each other', async (t) => {
    const rule = 'INPUT -i eth0 -p tcp --syn --dport 7470 -j REJECT'
    await onAll(`iptables -I ${rule}`)
    const second = async () => {
      for (const subcommand of ['upgrade', 'add', 'rm h3'])
        t.match(await skein(`server ${subcommand} --yes`), { code: 1, text: /another skein server upgrade/ })
    }
    t.notMatch(await killUpgradeAt(servers, /waiting: .*no connection succeeds between/, second), 'switching')
    await onAll(`iptables -D ${rule}`)
  })

  await t.test('a release that does not start is switched back', async (t) => {
    useBuild(servers, 'process.exit(1)')
    const { code, text } = await skein('server upgrade --yes')
    t.match(text, `was switched back, and runs ${lastRelease}-adopted again`)
    t.same([code, text.match(/: switching/g)?.length, await versions()], [1, 1, all.map(() => lastRelease).join()])
  })

  const switching = (output: string) => servers.on(Number(/h(\d): switching/.exec(output)?.[1]), untilSwitched)
  await t.test('if an upgrade is killed while a broken release starts, the next upgrade switches back', async (t) => {
    useBuild(servers, 'process.exit(1)')
    await killUpgradeAt(servers, /switching/, async (output) => {
      const n = Number(/h(\d): switching/.exec(output)?.[1])
      await servers.on(n, 'while systemctl -q is-active skein-containers; do sleep 0.05; done')
    })
    useBuild(servers, '')
    t.match(await skein('server upgrade --yes'), { code: 1, text: /was switched back/ })
    t.equal(await versions(), all.map(() => lastRelease).join())
  })

  await t.test(
    'an upgrade resumes after a kill at each step, and releases the feature level hold of the first attempt',
    async (t) => {
      for (const pattern of [/plan:/, /the backup is in/, /every server has/, /level \d+ is held/])
        await killUpgradeAt(servers, pattern)
      await killUpgradeAt(servers, /switching/, switching)
      await killUpgradeAt(servers, /runs skein/)
      await killUpgradeAt(servers, /switching/)
      await killUpgradeAt(servers, /runs skein.*runs skein/s)
      t.match(await skein('server upgrade --yes'), { code: 0 })
      t.equal(await versions(), all.map(() => releaseVersion).join())
      await eventually('the level rises', async () => (await skein('level show')).text === `level ${releaseLevel}\n`)
      t.match(await skein('server upgrade'), { code: 0, text: /nothing changes/ })
    },
  )

  await t.test(
    "an upgrade keeps the user's own feature level hold, and an old version's folder that is still in use",
    async (t) => {
      const old = await servers.on(1, 'readlink /opt/skein/current')
      await servers.on(1, `systemd-run -u user /opt/skein/${old}/bin/node -e 'setInterval(() => {}, 1e6)'`)
      await skein('level hold')
      useBuild(servers, '// the next build')
      t.match(await skein('server upgrade --yes'), { code: 0, text: /your own hold on the feature level remains/ })
      t.match(await skein('node inspect h1'), { text: /skein.hold-level/ })
      await skein('level release')
      t.match(await skein('server upgrade'), { code: 0, text: `admin@h1: ${old} is still in use` })
      await eventually('the old proxies have ended', async () => !/h[23]: .*in use/.test((await skein('server upgrade')).text))
      t.same(await onAll('ls /opt/skein | grep -c ^0'), ['2', '1', '1'])
    },
  )

  t.same(await containers(), before, 'no container has restarted')

  // A peer that crashes does not ask the cluster to wait, so its containers may be replaced.
  await t.test('a release that exits soon after it starts is switched back', async (t) => {
    useBuild(servers, 'process.stdout.write = () => setTimeout(() => process.exit(1), 2000)')
    t.match(await skein('server upgrade --yes'), {
      code: 1,
      text: new RegExp(`has exited after its start.*was switched back, and runs ${releaseVersion}`, 's'),
    })
  })

  visits.stdin.end()
  const { served, failed } = JSON.parse(await text(visits.stdout))
  t.same(failed, [], `no request has failed, and ${served} were served`)
  t.ok(served > 0)

  const backups = join(servers.home, '.config/skein/backups')
  const [first = ''] = readdirSync(backups).sort()
  const SKEIN_PASSPHRASE = readFileSync(join(backups, `${first}.passphrase`), 'utf8').trim()
  const restored = await servers.skein(['restore', join(backups, first), '--dir', 'restored'], { SKEIN_PASSPHRASE })
  t.match(restored, { code: 0, stdout: /services 2/ }, 'the backup can be restored')
})

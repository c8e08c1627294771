/**
 * Tests `skein server add`, `ls`, `install` and `rm` against two Debian servers with real systemd and sshd. `on(n, script)` runs
 * as root on server hN. `shop-tutorial.test.ts` covers a first installation on three servers.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { bootServers, outcomeOf, serversBlocker } from '../../../support/servers.js'

const [skip, timeout] = [serversBlocker() ?? false, 600_000]
t.setTimeout(timeout)

const listInstalledFiles =
  'ls -d /opt/skein /var/lib/skein /etc/skein* /etc/needrestart /etc/systemd/system/skein* /usr/local/bin/skein 2>/dev/null; true'
const peerProcDir = '/proc/$(systemctl show -P MainPID skein)'

t.test('two servers', { skip, timeout }, async (t) => {
  const servers = await bootServers(2)
  t.teardown(servers.stop)
  const { on, home, sshConfig } = servers
  const server = (commandLine: string, ...more: string[]) =>
    servers.skein(['server', ...commandLine.split(' '), '--ssh-config', sshConfig, ...more])

  await t.test('each failed precondition is reported before anything changes', async (t) => {
    const rejects = async (commandLine: string, text: RegExp, code = 1) =>
      t.match(await server(`add ${commandLine}`), { code, stderr: text }, commandLine)
    await rejects('admin@h1 admin@h2:23 -y', /admin@h2:23 cannot be reached: .*refused\n.*nothing was changed/, 5)
    await rejects('admin@h1', /no terminal to ask on; add --yes/, 2)
    await on(
      2,
      `useradd -m ann; cp -r /root/.ssh /home/ann; chown -R ann /home/ann; echo 'ann ALL=(ALL) ALL' >/etc/sudoers.d/ann`,
    )
    await rejects('ann@h2 nobody@h1 -y', /ann@h2: sudo requires a password.*\n.*nobody@h1: it refuses the login/)
    const knownHosts = join(sshConfig, '../known_hosts')
    const known = readFileSync(knownHosts, 'utf8')
    const [, otherKey] = (await on(2, 'cat /root/.ssh/authorized_keys')).split(' ')
    writeFileSync(knownHosts, `10.77.0.2 ssh-ed25519 ${otherKey}\n`)
    await rejects('admin@h1 admin@h2 -y', /admin@h2: its host key has changed.*ssh-keygen -f/)
    writeFileSync(knownHosts, known)
    await on(
      2,
      'systemd-run -u web busybox httpd -fp 80; mount -t tmpfs -o size=5m small /opt; until ss -lnt | grep :80; do sleep .1; done',
    )
    await rejects('admin@h1 admin@h2 -y', /h2: port 80 is taken by busybox.*\n.*h2: the disk of \/opt\/skein is full/)
    await on(
      2,
      'systemctl stop web; umount /opt; iptables -A INPUT -p tcp --dport 7470 -j REJECT --reject-with icmp-host-prohibited',
    )
    await rejects('admin@h1 admin@h2 -y', /admin@h1: it cannot reach 10.77.0.2:7470/)
    await on(2, 'iptables -F INPUT')
    t.strictSame([await on(1, listInstalledFiles), await on(2, listInstalledFiles)], ['', ''])
  })

  const hook = `/bin/echo "a b" $HOME %H \\" ; \`id\``
  const secret = `top "secret" $x \\n '`
  await t.test(
    'settings are passed on literally, without shell or systemd expansion, also to a server that is added later',
    async (t) => {
      const settings = ['--acme-directory', 'https://127.0.0.1:1/dir', '--acme-dns-command', hook, '--env', 'DNS_TOKEN']
      const first = await servers.skein(['server', 'add', 'admin@h1', '--ssh-config', sshConfig, '-y', ...settings], {
        DNS_TOKEN: secret,
      })
      t.match(first, { code: 0, stderr: /plan: bootstrap a new cluster, and put the new context servers in use/ })
      t.match(await server('add root@h2 -y'), { code: 0, stderr: /plan: join the cluster/ })
      t.ok((await on(2, `cat ${peerProcDir}/cmdline`)).split('\0').includes(hook))
      t.ok((await on(2, `cat ${peerProcDir}/environ`)).split('\0').includes(`DNS_TOKEN=${secret}`))
      t.notMatch(
        first.stderr + (await on(2, `journalctl; cat ${peerProcDir}/cmdline /etc/systemd/system/skein.service`)),
        /top "secret|SKN-/,
      )
      t.equal(await on(2, 'stat -c %a /etc/skein.*'), '600', 'the join string is gone, and only root reads the rest')
      t.match(
        await on(2, `readlink ${peerProcDir}/exe; cat ${peerProcDir}/cmdline`),
        /^(\/opt\/skein\/[\d.]+-\w{10}-node-[\d.]+)\/bin\/node\n.*\1\/dist/,
      )
      t.match(await on(2, 'runuser -u admin sudo skein node ls'), /h1 +manager.*\n.*h2 +worker/)
    },
  )

  await t.test('a second run changes nothing', async (t) => {
    const state = `systemctl show -P MainPID skein; find /opt/skein /etc/systemd/system /usr/local/bin -printf '%p %C@\\n' | cksum`
    const all = async () => [
      await on(1, state),
      await on(2, state),
      readFileSync(join(home, '.config/skein/contexts.json'), 'utf8'),
    ]
    const before = await all()
    t.match(await server('add admin@h1 root@h2'), { code: 0, stderr: /^nothing changes\n$/ })
    t.strictSame(await all(), before)
  })

  await t.test('removal keeps the data, and server install bootstraps a cluster only with --found', async (t) => {
    t.match(await server('rm h2 -y'), { code: 0 })
    t.equal(await on(2, listInstalledFiles), '/etc/skein.env\n/var/lib/skein')
    t.match((await server('ls')).stdout, /WHY\nadmin@h1 +h1 +manager +ready +running .*\n$/)
    const pack = 'tar -C /opt/skein/current -c --exclude=./bin .'
    const copy = `ssh -F $0 root@h1 '${pack}' | ssh -F $0 root@h2 'mkdir /srv/skein; tar -C /srv/skein -x'`
    await outcomeOf(servers.start(['sh', '-c', copy, sshConfig]))
    const install = 'node /srv/skein/dist/npm/cli.js server install'
    await on(2, 'rm -r /var/lib/skein')
    await t.rejects(on(2, install), /give either --found, or a join string/)
    await t.rejects(on(2, `${install} --found --acme-email a@example.com`), /run npm install acme-client/)
    t.match(await on(2, `${install} --found 2>&1; ${install} --found 2>&1`), /bootstrap the cluster as h2[\s\S]*nothing changes/)
    t.match(await server('add root@h2 -y'), { code: 1, stderr: /root@h2: \/var\/lib\/skein belongs to another cluster/ })
    t.match(await server('rm root@h2 -y --purge'), { code: 1, stderr: /use that cluster's context/ })
  })

  await t.test('a server that has lost its data directory does not bootstrap a new cluster', async (t) => {
    await t.rejects(on(2, 'systemctl stop skein; rm -r /var/lib/skein; systemctl start skein'), /skein.service failed/)
    t.equal(await on(2, 'ls /var/lib/skein'), '')
  })
})

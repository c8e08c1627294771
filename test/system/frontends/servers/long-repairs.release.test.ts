/**
 * Tests that `skein server add` repairs firewall rules, and that `skein server rm` refuses unsafe removals, on three servers with
 * real systemd and ufw. `server(line)` runs `skein server`, `on(n, script)` runs as root on server hN, and `servers.cut(n)` cuts
 * its power.
 */
import { appendFileSync } from 'node:fs'
import t from 'tap'
import { serversBlocker } from '../../../support/servers.js'
import { roles, startTestServers } from './support.js'

const [skip, timeout] = [serversBlocker() ?? false, 840_000]
t.setTimeout(timeout)

t.test('firewalls are repaired, and removals keep services and the quorum', { skip, timeout }, async (t) => {
  const servers = await startTestServers(t, 3)
  const { server, skein, on, sshConfig } = servers
  t.match(await server('add h1 h2 h3 -y'), { code: 0 })
  const onAll = (script: string) => Promise.all([1, 2, 3].map((n) => on(n, script)))
  await onAll('ufw allow 22,80,443/tcp && ufw --force enable')
  await onAll('systemctl restart skein')
  t.match(await server('add -y'), { code: 0, stderr: /plan: repair the firewall rules/ })
  const create = 'service create --name web --constraint node.name!=h1 -- sleep 1d'
  t.match(await skein(create.split(' ')), { code: 0 })
  t.match(await server('rm h2 h3 -y'), { code: 1, stderr: /no other server can run a task of service web/ })
  t.notMatch((await server('ls')).stdout, /paused|drained/)

  const move = 'ip addr flush dev eth0; ip addr add 10.77.0.33/24 dev eth0; ip route add default via 10.77.0.254'
  await on(3, 'systemctl stop skein')
  await on(3, `systemd-run --on-active=1 --timer-property=AccuracySec=1ms sh -c '${move}'`)
  await on(1, 'until busybox ping -c 1 -W 1 10.77.0.33; do :; done')
  appendFileSync(sshConfig, 'Host moved\nHostName 10.77.0.33\n')
  t.match(await server('add moved -y'), { code: 0, stderr: /delete the ufw rule for 10.77.0.3,/ })
  t.strictSame((await on(1, 'ufw show added')).match(/10\.77\.0\.\d+/g), ['10.77.0.2', '10.77.0.33'])
  t.equal((await server('ls -q')).stdout, 'h1\nh2\nmoved\n', 'the new target replaces the old one')

  await servers.cut(3)
  t.match(await server('rm h2 -y --force'), { code: 1, stderr: /would lose the quorum/ })
  t.match(await server('rm h3 -y --force'), { code: 0, stderr: /moved: is forgotten/ })
  t.equal((await server('ls -q')).stdout, 'h1\nh2\n')
  // STRAND marks the warning that a service is left without a server to run on.
  t.match(await server('rm h2 -y --force'), { code: 0, stderr: /STRAND: .*service web/ })
  t.equal(await roles(servers), 'h1 manager ready')
})

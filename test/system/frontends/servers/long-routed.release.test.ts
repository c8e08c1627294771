/**
 * Tests routed networks, which connect containers on different hosts through WireGuard, on systemd servers where ufw is enabled
 * and the peer runs as the `skein` user. `server(line)` runs `skein server`, and `on(n, script)` runs as root on server hN.
 */
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { type Servers, serversBlocker } from '../../../support/servers.js'
import { startTestServers } from './support.js'

// On an emulated CPU, a boot and the peer's start take about eight minutes.
const [skip, timeout] = [serversBlocker() ?? false, 3_500_000]
const lacksQemu = spawnSync('qemu-system-x86_64', ['--version']).error !== undefined && 'needs qemu-system-x86 and qemu-utils'
t.setTimeout(timeout)

const onBoth = ({ on }: Servers, script: string) => Promise.all([1, 2].map((n) => on(n, script)))

/** Enables ufw, and builds an image whose web server responds with the caller's address. */
const prepareHost = `set -e; ufw allow 22/tcp; ufw --force enable
  mkdir -p /srv/box/bin /srv/box/www/cgi-bin; cd /srv/box; cp /bin/busybox bin; chroot . /bin/busybox --install -s /bin
  printf '#!/bin/sh\\necho; echo $REMOTE_ADDR\\n' >www/cgi-bin/caller; chmod +x www/cgi-bin/caller
  tar -c . | docker import - box:1`

/** Uninstalls wireguard-tools, and sets up a local apt repository from which it can be installed again. */
const removeTools = `set -e; mkdir -p /srv/apt /srv/deb/DEBIAN /srv/deb/usr/bin; cp /usr/bin/wg /srv/deb/usr/bin; cd /srv/apt
  printf 'Package: wireguard-tools\\nVersion: 2\\nArchitecture: all\\nMaintainer: test\\nDescription: wg\\n' >/srv/deb/DEBIAN/control
  dpkg-deb -b /srv/deb wg.deb; dpkg -P --force-depends wireguard-tools
  { dpkg-deb -f wg.deb; echo Filename: ./wg.deb; echo Size: $(wc -c <wg.deb); echo SHA256: $(sha256sum wg.deb | cut -c -64); } >Packages
  rm -f /etc/apt/sources.list.d/*; echo 'deb [trusted=yes] file:/srv/apt ./' >/etc/apt/sources.list`

type Additions = Partial<Record<'s1' | 'volumes' | 'networks', object>>

function deploy({ home, skein }: Servers, flags: readonly string[], { s1, ...more }: Additions = {}) {
  const serviceOn = (n: number) => ({
    image: 'box:1',
    init: true,
    command: 'httpd -f -p 0.0.0.0:80 -h /www',
    deploy: { placement: { constraints: [`node.hostname==h${n}`] } },
  })
  const file = { name: 'pair', services: { s1: { ...serviceOn(1), ...s1 }, s2: serviceOn(2) }, ...more }
  writeFileSync(join(home, 'compose.yaml'), JSON.stringify(file))
  return skein(['deploy', '--yes', '--timeout', '15m', ...flags])
}

/** Moves a stack from an ordinary network to a routed one, and checks that its volumes keep their data. */
async function convertWithData(t: Test, servers: Servers): Promise<void> {
  const inTask = (script: string) => servers.on(1, `docker exec "$(docker ps -qf name=pair.s1)" sh -c '${script}'`)
  await servers.on(1, "tar -cC /srv/box . | docker import -c 'VOLUME /notes' - notes:1")
  const data = { s1: { image: 'notes:1', volumes: ['data:/data'] }, volumes: { data: {} } }
  t.match(await deploy(servers, [], data), { code: 0 })
  await inTask('echo named >/data/file; echo unnamed >/notes/file')
  t.match(await deploy(servers, ['--routed'], data), { code: 1, stderr: /name to pair_default_routed/ })
  t.match(await servers.skein(['stack', 'stop', 'pair']), { code: 0 })
  t.match(await deploy(servers, ['--routed', '--start'], { ...data, networks: { default: { name: 'pair_default_routed' } } }), {
    code: 0,
    stderr: /subnet/,
  })
  t.match(await servers.skein(['network', 'rm', 'pair_default']), { code: 0 })
  t.equal(await inTask('cat /data/file /notes/file'), 'named\nunnamed', "the conversion also keeps the image's VOLUME")
}

/** Waits until each container reaches the other. A proxy on the way would hide the caller's address. */
async function expectTraffic(t: Test, { on }: Servers, when: string): Promise<void> {
  for (const n of [1, 2]) {
    const call = `docker exec "$(docker ps -qf name=pair.s${n})" sh -c 'timeout 20 wget -qO- http://tasks.s${3 - n}/cgi-bin/caller && hostname -i'`
    const script = `until ${call}; do [ $SECONDS -lt 900 ] || { wg; journalctl -u skein -n 30; exit 1; }; sleep 10; done`
    t.match(await on(n, script), /^(10\.\d+\.\d+\.\d+)\n\1$/, `${when}, the other server sees the address of s${n}`)
  }
}

async function reboot({ shutDown, up }: Servers): Promise<void> {
  for (const n of [2, 1]) await shutDown(n)
  await Promise.all([1, 2].map(up))
}

t.test('servers are prepared by an upgrade, and when they join later', { skip, timeout }, async (t) => {
  const servers = await startTestServers(t, 2)
  const { server, skein, on } = servers
  const traces = 'ufw show added | grep 7471; ls /etc/modules-load.d/skein.conf /etc/tmpfiles.d/skein.conf 2>/dev/null; true'
  await onBoth(servers, `${prepareHost}\n${removeTools}`)
  t.match(await server('add admin@h1 -y'), { code: 0 })
  t.equal(await on(1, `command -v wg; ${traces}`), '', 'nothing is prepared unasked')

  const pid = await on(1, 'systemctl show -P MainPID skein')
  t.match(await server('upgrade --routed -y'), { code: 0, stderr: /install wireguard-tools from/ })
  t.equal(await on(1, 'systemctl show -P MainPID skein'), pid)
  t.match(await skein(['network', 'create', '--routed', 'first']), { code: 0 })
  t.match(await server('add admin@h2 -y'), { code: 0, stderr: /ufw allow from 10.77.0.2 to any port 7471 proto udp/ })
  t.match(await server('add -y'), { code: 0, stderr: /^nothing changes/ })

  await convertWithData(t, servers)
  await expectTraffic(t, servers, 'after the deploy')
  await onBoth(servers, 'systemctl restart skein')
  await expectTraffic(t, servers, 'after a restart of the peers')
  await reboot(servers)
  await expectTraffic(t, servers, 'after a reboot')

  t.match(await server('rm admin@h2 --force -y'), { code: 0 })
  t.equal(await on(2, `wg show interfaces; ${traces}`), '', 'a removed server keeps no device, rule or file')
  t.notMatch(await on(1, traces), '7471')
})

t.test("the kernel's WireGuard carries traffic after a reboot", { skip: skip || lacksQemu, timeout }, async (t) => {
  const servers = await startTestServers(t, 2, 'qemu')
  await onBoth(servers, `${prepareHost}; rm /usr/bin/wireguard-go`)
  t.match(await servers.server('add admin@h1 admin@h2 --routed -y'), { code: 0, stderr: /load the kernel module wireguard/ })
  t.match(await deploy(servers, ['--routed']), { code: 0, stderr: /subnet/ })
  await expectTraffic(t, servers, 'after the deploy')
  await reboot(servers)
  await expectTraffic(t, servers, 'after a reboot')
  const state =
    'ufw status | head -n 1; ps -o user= -p $(systemctl show -P MainPID skein); ip -o link show type wireguard | wc -l'
  for (const each of await onBoth(servers, state)) t.equal(each, 'Status: active\nskein\n1')
})

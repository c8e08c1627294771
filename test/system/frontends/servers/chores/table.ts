/**
 * The routine chores of a Docker host. Besides those that have broken a server, they are what Debian's handbook, Ubuntu's server
 * guide and Docker's manual tell an administrator to do. The chores of a group run in this order on one server.
 */
import { existsSync } from 'node:fs'
import { enableFirewall, type ShopServer } from './shop.js'

export interface Chore {
  readonly name: string
  /** A script for root, or what the administrator does. */
  readonly does: string | ((server: ShopServer) => Promise<unknown>)
  /** What a problem must say to count as naming the cause. Without it, the shop must recover by itself. */
  readonly cause?: RegExp
  /** Plain Compose would lose what the containers have outside named volumes. */
  readonly removesContainers?: true
  /** A script that runs after the verdict, so that the next chore finds an ordinary server. */
  readonly undo?: string
}

/** A chore that cannot be performed here. */
export interface Untested {
  readonly name: string
  readonly skip: string
}

const newestEngine = '/usr/local/lib/skein-test-engine/bin'

/** The shops' containers. An administrator leaves skein's own helpers alone. */
const all = "$(docker ps -q --filter 'name=^compose_' --filter 'name=^swarm_')"
const one = (service: string) => `$(docker ps -q --filter 'name=^compose_${service}' --filter 'name=^swarm_${service}')`

/** Installs or reinstalls packages that `scripts/server-vm.sh` has downloaded. */
const install = (...names: string[]) =>
  `apt-get install -y --reinstall --no-install-recommends $(ls /opt/packages/*.deb | grep -E '/(${names.join('|')})_')`
const installTools = `[ -e /usr/sbin/nft ] || NEEDRESTART_SUSPEND=1 dpkg -i $(ls /opt/packages/*.deb | grep -vE '/(libc6|docker.io|containerd)_')`
const liveRestore = (isOn: boolean) => `echo '{ "live-restore": ${isOn} }' >/etc/docker/daemon.json; systemctl reload docker
  until docker info | grep 'Live Restore Enabled: ${isOn}'; do sleep .1; done`
/** needrestart can die while it notifies a user's session, such as that of the last `skein` command. */
const withoutNotices = `echo '$nrconf{sendnotify} = 0;' >/etc/needrestart/conf.d/quiet.conf`
const lostRules = /rules|firewall/i
const nativeRule = (rule: string) => ({
  does: `${installTools}; nft add rule ip filter FORWARD iifname vpn0 ${rule}; docker kill ${one('pulled')}`,
  undo: "nft delete rule ip filter FORWARD handle $(nft -a list chain ip filter FORWARD | awk '/vpn0/ { print $NF }')",
})
const managedLink = `[ -e /sys/class/net/lan0 ] || { ip link add lan0 type veth peer name lan1; ip link set lan1 up; }
  printf '[Match]\\nName=lan0\\n' >/etc/systemd/network/lan.network; systemctl start systemd-networkd`

/**
 * The new root is inside the old one, because that is the server's only disk that can hold an engine's layers.
 * The manual asks for the link: a container records its volumes' paths, and Docker cannot start it without them.
 */
const moveDataRoot = `systemctl stop docker.socket docker; cd /var/lib/docker; old=$(ls); mkdir moved; cp -a $old moved; rm -r $old
  ln -s moved/volumes volumes
  echo '{ "data-root": "/var/lib/docker/moved" }' >/etc/docker/daemon.json; systemctl start docker`
/** A DNS server that says that every name is 10.78.0.1. */
const resolver = `const socket = require("dgram").createSocket("udp4").bind(53, "10.78.0.53")
  socket.on("message", (query, { port, address }) => {
    const question = query.subarray(12, query.indexOf(0, 12) + 5)
    const [header, record] = ["81800001000100000000", "c00c000100010000000100040a4e0001"].map((hex) => Buffer.from(hex, "hex"))
    socket.send([query.subarray(0, 2), header, question, record], port, address)
  })`
/** The script fails unless the containers come to ask the new resolver. */
const replaceResolver = `ip addr add 10.78.0.53/32 dev lo; ufw allow to 10.78.0.53; echo '${resolver}' >resolver.cjs
  systemd-run $(readlink /proc/$(systemctl show -P MainPID skein)/exe) $PWD/resolver.cjs; echo nameserver 10.78.0.53 >/etc/resolv.conf
  for id in ${one('web')}; do
    timeout 60 sh -c "until docker exec $id /busybox nslookup -type=a payments.test | grep -F 10.78.0.1; do sleep 1; done"
  done`

export const chores = {
  prunes: [
    { name: 'docker container prune', does: 'docker container prune --force' },
    { name: 'docker image prune', does: 'docker image prune --force' },
    { name: 'docker volume prune', does: 'docker volume prune --force' },
    { name: 'docker network prune', does: 'docker network prune --force' },
    { name: 'docker system prune', does: 'docker system prune --force' },
    { name: 'docker builder prune --all', does: 'docker builder prune --all --force' },
    { name: 'docker image prune --all', does: 'docker image prune --all --force' },
    { name: 'docker system prune --all --volumes', does: 'docker system prune --all --volumes --force' },
    {
      name: 'docker system prune --all, then docker rm',
      does: `docker system prune --all --force; docker rm --force ${all}`,
      cause: /removed|docker rm/,
      removesContainers: true,
    },
    {
      name: 'docker stop, then docker system prune',
      does: `docker stop ${all}; docker system prune --force`,
      cause: /stopped|removed/,
      removesContainers: true,
    },
  ],
  containers: [
    { name: 'docker restart', does: `docker restart ${all}` },
    { name: 'docker stop, then docker start', does: `ids=${all}; docker stop $ids; docker start $ids || true`, cause: /stopped/ },
    { name: 'docker stop', does: `docker stop ${all}`, cause: /stopped/ },
    { name: 'docker stop of one database', does: `docker stop ${one('loaded')}`, cause: /stopped/ },
    { name: 'docker kill', does: `docker kill ${all}`, cause: /killed/ },
    { name: 'docker rm --force', does: `docker rm --force ${all}`, cause: /removed|docker rm/, removesContainers: true },
    { name: 'docker pause', does: `docker pause ${all}`, cause: /paused/ },
  ],
  engine: [
    { name: 'systemctl restart docker', does: 'systemctl restart docker' },
    { name: 'systemctl restart containerd', does: 'systemctl restart containerd' },
    {
      // skein has not noticed the setting yet, so it gives the tasks up. The engine returns with their containers.
      name: 'a slow restart of docker, right after live-restore was enabled',
      does: `${liveRestore(true)}; systemctl stop docker.socket docker; sleep 8; systemctl start docker`,
      undo: liveRestore(false),
    },
    {
      name: 'systemctl restart docker, with live-restore',
      does: `${liveRestore(true)}; systemctl restart docker`,
      undo: liveRestore(false),
    },
    { name: "an update of Docker's packages", does: `${install('docker.io', 'containerd')}; systemctl restart docker` },
    { name: 'a moved data root', does: moveDataRoot },
    { name: 'a reboot', does: ({ servers }) => servers.shutDown(1).then(() => servers.up(1)) },
    existsSync(newestEngine)
      ? { name: 'an upgrade to the newest engine', does: upgradeEngine }
      : { name: 'an upgrade to the newest engine', skip: 'needs scripts/unpack-engine.sh' },
  ],
  network: [
    { name: 'ufw reload', does: 'ufw reload', cause: lostRules },
    { name: 'ufw reset', does: `ufw --force reset; ${enableFirewall}`, cause: lostRules },
    { name: 'systemctl restart systemd-networkd', does: `${managedLink}; systemctl restart systemd-networkd` },
    { name: 'networkctl reconfigure', does: `${managedLink}; networkctl reconfigure lan0` },
    { name: 'a changed resolv.conf', does: 'echo nameserver 10.77.0.254 >/etc/resolv.new; mv /etc/resolv.new /etc/resolv.conf' },
    { name: 'a retired resolver', does: replaceResolver },
    { name: 'a new address', does: changeAddress },
    { name: 'sysctl --system', does: 'sysctl --system || true' }, // a container may set only the network's keys
    {
      name: 'a native nftables rule with a mark, then a crash',
      ...nativeRule('meta mark set meta mark and 0xff00ffff xor 0x40000'),
    },
    { name: 'a native nftables rule with a state, then a crash', ...nativeRule('ct state established accept') },
    { name: 'systemctl restart nftables', does: `${installTools}; systemctl restart nftables`, cause: lostRules },
    {
      name: 'systemctl restart nftables, then ufw reload',
      does: `${installTools}; systemctl restart nftables; ufw reload`,
      cause: lostRules,
    },
  ],
  host: [
    { name: 'a logout', does: logOut },
    { name: 'the cleaning of /tmp', does: 'systemd-tmpfiles --clean; find /tmp /var/tmp -mindepth 1 -delete' },
    { name: 'the cleaning of /run', does: 'systemd-tmpfiles --remove --clean --create --prefix /run --prefix /dev/shm' },
    {
      name: 'the rotation of logs',
      does: `${installTools}; logrotate --force /etc/logrotate.conf; journalctl --rotate --vacuum-time 1s; systemctl restart systemd-journald`,
    },
    { name: 'systemctl daemon-reexec', does: 'systemctl daemon-reload; systemctl daemon-reexec' },
    { name: 'a changed host name', does: 'hostname shop', undo: 'hostname h1' },
    {
      name: 'an update of libc, then needrestart',
      does: `${installTools}; NEEDRESTART_SUSPEND=1 ${install('libc6')}; ${withoutNotices}; needrestart -r a`,
    },
    { name: 'a kernel upgrade', skip: "the servers share this machine's kernel" },
    { name: 'a step of the clock', skip: "the servers share this machine's clock" },
    { name: 'a changed time zone', skip: "the servers share this machine's time zone" },
    { name: 'a reload of AppArmor', skip: "the servers share this machine's kernel" },
  ],
} satisfies Record<string, readonly (Chore | Untested)[]>

/** Replaces the programs as a package would. The engine keeps its image store. */
async function upgradeEngine(server: ShopServer): Promise<void> {
  const programs = ['dockerd', 'docker-proxy', 'containerd', 'containerd-shim-runc-v2']
  for (const name of programs) await server.servers.copy(1, `${newestEngine}/${name}`, '/root/')
  await server.run(`systemctl stop docker.socket docker containerd
    for name in ${programs.join(' ')}; do mv $name "$(command -v $name)"; done; systemctl start containerd docker`)
}

/** Follows the manual for another address, and again for the way back. */
async function changeAddress(server: ShopServer): Promise<void> {
  const ssh = `ssh -F ${server.servers.sshConfig} -o ConnectTimeout=2`
  for (const [from, to] of [
    [1, 4],
    [4, 1],
  ]) {
    const change = `ip addr flush dev eth0; ip addr add 10.77.0.${to}/24 dev eth0; ip route add default via 10.77.0.254`
    const { code, stderr } = await server.type(
      `${ssh} root@h${from} "systemd-run --on-active=1 --timer-property=AccuracySec=100ms sh -c '${change}'" &&
      timeout 60 sh -c 'until ${ssh} root@h${to} true; do sleep 1; done' &&
      skein server add admin@h${to} --yes --ssh-config ${server.servers.sshConfig} && skein node ls`,
      'swarm',
    )
    if (code !== 0) throw new Error(`the context does not follow the server to h${to}: ${stderr}`)
  }
}

/** When a user's last session ends, logind ends the user's processes, and deletes the user's shared memory. */
async function logOut(server: ShopServer): Promise<void> {
  await server.run(
    `${installTools}; printf '[Login]\\nKillUserProcesses=yes\\n' >>/etc/systemd/logind.conf; systemctl restart systemd-logind`,
  )
  const { code, stderr } = await server.type(
    `ssh -F ${server.servers.sshConfig} admin@h1 'loginctl show-user admin && sudo runuser -l skein -s /bin/true'`,
    'swarm',
  )
  if (code !== 0) throw new Error(`the login has failed: ${stderr}`)
  await server.run("while loginctl list-users | grep -qE 'admin|skein'; do sleep .5; done")
}

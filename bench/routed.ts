/**
 * `npm run bench:routed -- [--runs N] [--format json]`: one TCP stream between containers on two hosts, measured by iperf3. It
 * compares a routed network with the same WireGuard set up by hand, and with the proxies of an ordinary network. Needs root.
 */
import { execFileSync } from 'node:child_process'
import { librariesOf } from '../test/simulation/drill/images/base.js'
import { enterLab, eventually } from '../test/support/engine.js'
import { labBlocker } from '../test/support/lab.js'
import { deploy, type Host, missingPrograms, server, startPair } from '../test/system/runtime/routed/hosts.js'
import { informationalRow, machine, median, print, readArguments, timesRival } from './report.js'

const seconds = 4
const { format, runs } = readArguments(process.argv.slice(2), 5)
const blocker = labBlocker() ?? missingPrograms('iperf3')
if (blocker !== undefined) {
  console.error(`bench:routed: ${blocker}`)
  process.exit(2)
}
await enterLab({ isMeasuring: true })
const { h1, h2, cluster } = await startPair()
const files = ['/usr/bin/iperf3', ...(await librariesOf(['/usr/bin/iperf3']))]
const command = ['iperf3', '--server', '-4']

/** The usual recipe: a Docker subnet for each host, and a route to the other's through WireGuard. */
async function connectByHand(hosts: readonly [Host, Host]): Promise<void> {
  const keys = hosts.map(() => execFileSync('wg', ['genkey'], { encoding: 'utf8' }).trim())
  for (const [own, { engine, sh }] of hosts.entries()) {
    const [device, other] = [`manual${own}`, 1 - own]
    await engine.docker.createNetwork({
      Name: 'manual',
      IPAM: { Driver: 'default', Config: [{ Subnet: `10.50.${own}.0/24` }] },
      Options: { 'com.docker.network.driver.mtu': '1420', 'com.docker.network.bridge.enable_ip_masquerade': 'false' },
    })
    await sh(`ip link add ${device} type wireguard || wireguard-go ${device}
      echo ${keys[own]} | wg set ${device} listen-port 51820 private-key /dev/stdin peer $(echo ${keys[other]} | wg pubkey) \\
        endpoint ${hosts[other]?.engine.machine.address}:51820 allowed-ips 10.50.${other}.0/24
      ip link set ${device} mtu 1420 up
      ip route add 10.50.${other}.0/24 dev ${device}
      iptables -t raw -I PREROUTING -i ${device} -j ACCEPT
      iptables -I DOCKER-USER -i ${device} -j ACCEPT`)
    const HostConfig = { NetworkMode: 'manual', Binds: files.map((file) => `${file}:${file}:ro`) }
    const Labels = { 'skein.service.name': 'manual' }
    await (await engine.docker.createContainer({ Image: 'busybox', Cmd: command, Labels, HostConfig })).start()
  }
}

async function connectWithSkein(name: string, routed: boolean): Promise<void> {
  await cluster.networks.create({ name, routed })
  const mounts = files.map((file) => ({ type: 'bind', source: file, target: file, readOnly: true }) as const)
  const on = (service: string, host: Host) => ({
    ...server(service, [name], { command, mounts }),
    placement: { constraints: [`node.name == ${host.name}`] },
  })
  await deploy(cluster, on(name, h1), on(`${name}-sink`, h2))
}

/** In Mbit/s. */
async function throughput(client: string, target: string): Promise<number> {
  const { end, error } = JSON.parse(await h1.run(client, `iperf3 --json --time ${seconds} --client ${target}`))
  if (error !== undefined) throw new Error(`${client}: ${error}`)
  return end.sum_received.bits_per_second / 1e6
}

await connectWithSkein('routed', true)
await connectWithSkein('proxied', false)
await connectByHand([h1, h2])
await eventually('the manual tunnel works', async () =>
  (await h1.run('manual', 'ping -c1 -W1 10.50.1.2')).includes(' 0% packet loss'),
)
const sides = Object.entries({ routed: 'tasks.routed-sink', manual: '10.50.1.2', proxied: 'proxied-sink' })
const results = new Map(sides.map(([client]) => [client, [] as number[]]))
// The sides take turns, so that other load on the machine meets all. Run 0 only warms up.
for (let run = 0; run <= runs; run++)
  for (const [client, target] of run % 2 === 0 ? sides : sides.toReversed())
    results.get(client)?.push(await throughput(client, target))
const [routed = 0, manual = 0, proxied = 0] = [...results.values()].map((each) => Math.round(median(each.slice(1))))
const rows = [
  timesRival('routed network, Mbit/s', routed, manual, 0.9, 'more'),
  informationalRow('ordinary network through the proxies, Mbit/s', proxied, manual, 'more'),
]
const kind = (await h1.sh('ip -o link show type wireguard')) === '' ? 'wireguard-go' : "the kernel's WireGuard"
print({ machine: machine(), rows }, format, [`Medians of ${runs} runs of ${seconds} s. Rival: ${kind}, set up by hand.`])
process.exit(rows.every(({ ok }) => ok) ? 0 : 1)

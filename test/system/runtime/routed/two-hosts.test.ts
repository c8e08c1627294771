/**
 * Tests a routed network, which connects containers on different hosts through WireGuard, from its creation to its removal.
 * `faults.test.ts` covers failures. h1 and h2 are network namespaces with a real Docker engine each. `host.sh` runs a script on
 * the host, and `host.run` in a service's container. `server()` is the spec of a web server that responds with its host name and
 * the caller's address.
 */
import t from 'tap'
import { eventually } from '../../../support/engine.js'
import { addressOf, deploy, enterRoutedLab, routingStateOn, server, startPair, whoCommand } from './hosts.js'

await enterRoutedLab()
t.setTimeout(600_000)
const { h1, h2, cluster, skein } = await startPair()
t.teardown(async () => {
  await cluster[Symbol.asyncDispose]()
  await Promise.all([h1, h2].flatMap(({ peer, engine }) => [peer.end('SIGKILL'), engine.kill()]))
})

/** Each replica is healthy only once it reaches the other. */
function members(name: string, network: string) {
  const check = `wget -qO- http://${name}-$((3 - SKEIN_SLOT))/cgi-bin/who`
  const health = { command: ['sh', '-c', check], intervalMs: 1_000, startPeriodMs: 120_000, startIntervalMs: 500 }
  const spec = server(name, [network], { health, container: { hostname: `${name}-{{.Task.Slot}}` } })
  return { ...spec, mode: { replicas: 2 }, placement: { maxPerNode: 1 } }
}

t.test('on an ordinary network, replicas reach each other before they are healthy, and WireGuard is not set up', async (t) => {
  await cluster.networks.create({ name: 'plain' })
  await deploy(cluster, members('near', 'plain'))
  // `routingStateOn` lists the devices, routes and firewall rules that routed networks have created.
  t.same([await routingStateOn(h1), await routingStateOn(h2)], ['', ''])
  await cluster.services.remove('near')
})

t.test("an address, a host name and a reverse lookup work on the other host, which sees the caller's address", async (t) => {
  t.match(await skein('network create net --routed'), { code: 0, text: /routed with the subnet 10\.\d+\.\d+\.0\/20/ })
  await deploy(cluster, server('web', ['plain', 'net']), members('far', 'net'))
  const [caller, address, hostname] = [await addressOf(h1, 'web'), await addressOf(h2, 'web'), await h2.run('web', 'hostname')]
  t.equal(await h1.run('web', whoCommand(address)), `${hostname} ${caller}`)
  t.equal(await h1.run('web', whoCommand(hostname)), `${hostname} ${caller}`)
  t.match(await h1.run('web', `nslookup ${address}`), `name = ${hostname}`)
  t.match(await h1.run('web', 'nslookup -type=a tasks.web'), address)
  const { Networks } = (await h2.engine.docker.getContainer(hostname).inspect()).NetworkSettings
  t.match(Networks, { net: { DriverOpts: { 'com.docker.network.endpoint.ifname': 'eth0' } } })
  if (Number.parseInt((await h2.engine.docker.version()).Version, 10) >= 28)
    t.match(await h2.run('web', 'ip -o -4 address show eth0'), address)
  t.equal((await h2.engine.docker.getContainer(hostname).inspect()).Config.Hostname, hostname)
  t.match((await cluster.networks.get('net')).routing, { mtu: 1420, nodes: [{ name: 'h1', tasks: 2, port: 7947 }, { tasks: 2 }] })
})

t.test('the new container of a restarted service is reached at the old address', async (t) => {
  const [caller, address, hostname] = [await addressOf(h1, 'web'), await addressOf(h2, 'web'), await h2.run('web', 'hostname')]
  t.match(await skein('service restart web'), { code: 0 })
  const successor = await h2.run('web', 'hostname')
  t.not(successor, hostname)
  t.equal(await h1.run('web', whoCommand(address)), `${successor} ${caller}`)
})

t.test("removing the last routed network cleans up the hosts, but keeps another cluster's firewall rules", async (t) => {
  await h1.sh('iptables -t raw -N SKEIN_NET_00000000; iptables -t raw -A PREROUTING -j SKEIN_NET_00000000')
  for (const name of ['web', 'far']) await cluster.services.remove(name, { wait: true })
  await cluster.networks.remove('net')
  const foreign = ':SKEIN_NET_00000000 - [0:0]\n-A PREROUTING -j SKEIN_NET_00000000'
  await eventually('the hosts are clean', async () => (await routingStateOn(h1)) === foreign && (await routingStateOn(h2)) === '')
  t.ok(await eventually('no process is left', async () => (await h1.sh("pgrep -f '[w]ireguard-go|[s]kein-routes'")) === ''))
})

/**
 * Tests the MTU of routed networks, which connect containers on different hosts through WireGuard. h1 (the manager) and h2 are
 * network namespaces with a real engine each. `host.sh` runs a script on the host, and `host.run` in a service's container.
 */
import t from 'tap'
import { eventually } from '../../../support/engine.js'
import { addressOf, deploy, enterRoutedLab, server, startPair } from './hosts.js'

await enterRoutedLab()
t.setTimeout(600_000)
const { h1, h2, cluster, skein } = await startPair()
const hosts = [h1, h2]
t.teardown(async () => {
  await cluster[Symbol.asyncDispose]()
  await Promise.all(hosts.flatMap(({ peer, engine }) => [peer.end('SIGKILL'), engine.kill()]))
})
const mtuOf = async (name: string, engine = {}) => (await cluster.networks.create({ name, routed: true, engine })).routing?.mtu

t.test('a path that drops large packets is a problem, whose advice repairs it without a restart', async (t) => {
  t.equal(await mtuOf('back'), 1420)
  await deploy(cluster, server('web', ['back']))
  await h2.run('web', 'head -c 10000000 /dev/zero >/www/large')
  const download = async (seconds: number) =>
    await h1.run('web', `timeout ${seconds} wget -qO- http://${await addressOf(h2, 'web')}/large 2>/dev/null | wc -c`)
  const tasks = async () => (await cluster.tasks.list({ service: 'web' })).items.map(({ id }) => id)
  const before = await tasks()
  t.equal(await download(60), '10000000')
  t.notMatch((await skein('status')).text, 'Large packets')

  for (const host of hosts) await host.sh('iptables -t raw -I PREROUTING -i eth0 -p udp -m length --length 1401: -j DROP')
  t.not(await download(2), '10000000')
  const problem = async () => (await cluster.problems()).items.find(({ title }) => title.startsWith('Large packets'))
  const { remedy } = await eventually('the problem is listed', problem, 60_000)
  t.match((await skein('status')).text, /Large packets from h\d to h\d are dropped/)
  t.equal(await mtuOf('later'), 1328, 'a new network gets the measured size')
  const [, advice = ''] = /^run skein (network set-mtu back 1328);/.exec(remedy) ?? []
  t.equal((await skein(advice)).code, 0)
  await eventually('the problem ends', async () => (await problem()) === undefined)
  await eventually('both routes have the MTU', async () =>
    (await Promise.all(hosts.map((host) => host.sh('ip route show table all')))).every((routes) => routes.includes('mtu 1328')),
  )
  t.equal(await download(60), '10000000')
  t.strictSame(await tasks(), before)
})

t.test('a new network fits the link between the hosts, unless it names an MTU', async (t) => {
  await eventually('no tunnel is narrow', async () => (await mtuOf(`probe-${Date.now()}`)) === 1420)
  await h2.sh('ip link set eth0 mtu 1450')
  await h1.sh(`ip route add ${h2.engine.machine.address} dev eth0 mtu 1460`)
  t.equal(await mtuOf('derived'), 1370)
  t.equal(await mtuOf('named', { driverOptions: { 'com.docker.network.driver.mtu': '1400' } }), 1400)
  await deploy(cluster, server('small', ['derived']))
  t.equal(await h1.run('small', 'cat /sys/class/net/eth0/mtu'), '1370')
})

/**
 * Tests routed networks, which connect containers on different hosts through WireGuard, while firewalls, peers, Docker engines
 * and nodes fail. The tests build on each other.
 *
 * h1 (the manager) and h2 are network namespaces with a real engine each. `host.sh` runs a script on the host, and `host.run` in
 * a service's container. `server()` is the spec of a web server on every node.
 */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { connect } from '../../../../lib/index.js'
import { eventually } from '../../../support/engine.js'
import { cliMain, cliOf, publish } from '../../../support/engine-cli.js'
import { labAddress } from '../../../support/lab.js'
import { upInLab } from '../../../support/lab-peer.js'
import {
  addressOf,
  deploy,
  enterRoutedLab,
  type Host,
  routingStateOn,
  server,
  startHost,
  startPair,
  whoCommand,
} from './hosts.js'

const lab = await enterRoutedLab('tcpdump')
t.setTimeout(1_500_000)
const { h1, h2, worker, cluster, skein } = await startPair({ flags: ['--live-restore'] })
const hosts = [h1, h2]
t.teardown(async () => {
  await cluster[Symbol.asyncDispose]()
  await Promise.all(hosts.flatMap(({ peer, engine }) => [peer.end('SIGKILL'), engine.kill()]))
})
// With a default route, a packet that misses its tunnel would appear on the uplink.
for (const host of hosts) await host.sh(`ip route add default via ${labAddress}; sysctl -w net.ipv4.conf.all.rp_filter=1`)
const capture = spawn('tcpdump', ['-lnA', '-i', 'lab', 'net 10.192.0.0/12 or udp port 7947'])
const captured = text(capture.stdout)
await once(capture.stderr, 'data')

// A service in a namespace other than `default` may not use the engines' local images, so the image is pushed to a registry.
const registry = await lab.startRegistry()
t.teardown(() => registry.stop())
const image = `${registry.address}/guest`
await h1.engine.docker.getImage('busybox').tag({ repo: image })
await publish(h1.engine, image)
await cluster.namespaces.create({ name: 'team', quota: { routedNetworks: 1 } })
const team = cluster.namespace('team')
const { subnet } = await cluster.networks.create({ name: 'net', routed: true })
await cluster.networks.create({ name: 'closed', routed: true, engine: { internal: true } })
await team.networks.create({ name: 'net', routed: true })
await Promise.all([
  deploy(cluster, server('web', ['net']), server('vault', ['closed'])),
  deploy(team, server('guest', ['net'], { image })),
])

/** Whether the container of `service` on `from` gets an HTTP response from the container of `target` on `to`. */
async function reaches(from: Host, to: Host, service = 'web', target = service): Promise<boolean> {
  const response = await from.run(service, whoCommand(await addressOf(to, target)))
  return !response.endsWith('unreachable')
}
const untilReached = (from = h1, to = h2) =>
  eventually(`${from.name} reaches ${to.name}`, () => reaches(from, to).catch(() => false))

/** Each pair of services, as `caller target`, for which a call from h1 to h2 succeeds. */
async function reachability(): Promise<readonly string[]> {
  const names = ['web', 'vault', 'guest']
  const pairs = names.flatMap((from) => names.map(async (to) => ((await reaches(h1, h2, from, to)) ? `${from} ${to}` : [])))
  return (await Promise.all(pairs)).flat()
}

t.test('networks and tenants stay apart, and an internal network has no way out', async (t) => {
  t.same(await reachability(), ['web web', 'vault vault', 'guest guest'])
  t.match(await h1.sh(`busybox ping -c1 -W1 ${await addressOf(h2, 'web')}`), '100% packet loss', 'the host is no member')
  t.match(await h1.run('web', `ping -c1 -W2 ${labAddress}`), ' 0% packet loss')
  t.notMatch(await h1.run('vault', `ping -c1 -W1 ${labAddress}`), ' 0% packet loss')
  t.match(await h1.run('web', `ping -c1 -s 5000 ${await addressOf(h2, 'web')}`), ' 0% packet loss', 'large packets pass')
})

t.test('a subnet that a host uses is refused', async (t) => {
  await h2.sh('ip route add 172.29.0.0/16 dev eth0')
  t.match(await skein('network create x --routed --subnet 172.29.5.0/24'), { code: 1, text: /used by a route on h2; choose/ })
  t.match(await skein('network create x --routed --subnet 10.99.0.0/24'), { code: 1, text: /used by the node h/ })
})

t.test('blocked UDP is reported by deploy, status and doctor, and the rollout waits until it is unblocked', async (t) => {
  const rule = 'INPUT -p udp --dport 7947 -j DROP'
  for (const host of hosts) await host.sh(`iptables -I ${rule}`)
  const named = /h1 and h2 cannot reach each other.*UDP port 7947/s
  const next = server('web', ['net'], { env: { VERSION: '2' } })
  await t.rejects(cluster.services.ensure(next, { wait: true, deadlineMs: 40_000 }), {
    code: 'ERR_SKEIN_NOT_CONVERGED',
    message: named,
  })
  for (const command of ['status', 'doctor']) t.match((await skein(command)).text, named)
  t.match((await cluster.networks.get('net')).routing?.unreachable, [{ nodes: ['h1', 'h2'], remedy: /7947/ }])
  for (const host of hosts) await host.sh(`iptables -D ${rule}`)
  await eventually('the rollout completes', async () => (await cluster.services.get('web')).rollout?.phase === 'completed')
  await eventually('the problem clears', async () => !(await cluster.problems()).items.some(({ id }) => id.startsWith('tunnel/')))
  t.ok(await reaches(h1, h2))
})

t.test('a connection survives restarts of both peers and an engine', async (t) => {
  await h2.run('web', 'setsid nc -ll -p 99 -e cat >/dev/null 2>&1 & until netstat -ltn | grep :99; do sleep .1; done')
  const client = `: >/tmp/in; setsid sh -c 'tail -f /tmp/in | nc ${await addressOf(h2, 'web')} 99 >/tmp/out' >/dev/null 2>&1 &`
  const echoes = (word: string, first = '') =>
    h1.run('web', `${first} echo ${word} >>/tmp/in; timeout 60 sh -c 'until grep -s ${word} /tmp/out; do sleep .2; done'`)
  t.equal(await echoes('plaintext-1', client), 'plaintext-1')
  await Promise.all([h1.peer.end('SIGKILL'), h2.peer.end('SIGTERM')])
  t.equal(await echoes('plaintext-2'), 'plaintext-2')
  await h2.engine.kill('SIGTERM')
  await h2.engine.start()
  t.equal(await echoes('plaintext-3'), 'plaintext-3')
  await Promise.all(hosts.map((host) => host.up()))
  t.equal(await echoes('plaintext-4'), 'plaintext-4')
})

t.test('without any firewall, the routes alone keep networks apart', async (t) => {
  for (const { peer } of hosts) await peer.end('SIGKILL')
  const flush = 'for table in raw nat mangle filter; do iptables -t $table -F; done; iptables -P FORWARD ACCEPT'
  for (const host of hosts) await host.sh(`iptables-save >${host.engine.dir}/rules; ${flush}`)
  t.notOk(await reaches(h1, h2, 'web', 'vault'))
  t.notOk(await reaches(h1, h2, 'guest', 'web'))
  t.ok(await reaches(h1, h2))
  for (const host of hosts) await host.sh(`iptables-restore <${host.engine.dir}/rules`)
})

t.test('a restarted worker brings back its rules and its device without a manager', async (t) => {
  await h2.sh('iptables -t raw -F; iptables -F DOCKER-USER; while ip rule del pref 100; do :; done')
  await h2.sh("ip link delete $(ip -o link | grep -o 'skeinwg[0-9a-f]*')")
  t.notOk(await reaches(h1, h2))
  const started = h2.up()
  t.ok(await untilReached())
  await Promise.all([started, h1.up()])
})

t.test('a crashed container gets its address again, on a new bridge', async (t) => {
  const { docker } = h2.engine
  await eventually('both run', async () => (await cluster.services.get('web')).running === 2)
  const [address, hostname] = [await addressOf(h2, 'web'), await h2.run('web', 'hostname')]
  await docker.getContainer(hostname).remove({ force: true })
  await untilReached()
  t.equal(await addressOf(h2, 'web'), address)
})

t.test('a peer started from a copy of another data directory is refused, and takes no traffic', async (t) => {
  const engine = await lab.addMachine().startEngine()
  t.teardown(() => engine.kill())
  execFileSync('cp', ['-a', `${h2.engine.dir}/h2`, engine.dir])
  await t.rejects(upInLab(engine, 'h2'), /another process runs as node/)
  t.notMatch(await text(engine.machine.spawn('ip', ['link']).stdout!), 'skeinwg')
  t.ok(await reaches(h1, h2))
})

t.test('a new node whose Docker bridge overlaps the subnet runs no task, and the task shows the reason', async (t) => {
  await cluster.services.remove('vault')
  await team.services.remove('guest')
  const h3 = await startHost('h3', worker, { flags: [`--bip=${subnet?.replace('0/20', '1/24')}`] })
  hosts.push(h3)
  const reasons = async () => (await cluster.tasks.list({ service: 'web' })).items.map((task) => task.why).join()
  t.ok(
    await eventually('the task says why it waits', async () =>
      /overlaps .* the Docker network bridge; remove/.test(await reasons()),
    ),
  )
})

t.test('a removed node loses access, although its containers and its device run on', async (t) => {
  await h2.peer.end('SIGKILL')
  t.ok(await reaches(h2, h1))
  await cluster.nodes.remove('h2', { force: true })
  t.ok(await eventually('it is cut off', async () => !(await reaches(h2, h1))))
  t.match(
    await text(h2.engine.machine.spawn(process.execPath, [cliMain, 'down', '--dir', `${h2.engine.dir}/h2`]).stdout!),
    'container',
  )
  // `skeinwg` names skein's WireGuard devices, and `SKEIN_NET` its firewall chains.
  t.notMatch(await routingStateOn(h2), /skeinwg|SKEIN_NET/)
})

t.test('a restore keeps the networks and their subnets, on a host that has the old bridge', async (t) => {
  const { dir, docker } = h1.engine
  process.env.SKEIN_PASSPHRASE = 'a passphrase for the backup'
  await cluster.networks.setPool('172.24.0.0/14')
  t.match(await skein(`backup ${dir}/backup`), { code: 0 })
  await h1.peer.end('SIGKILL')
  for (const { Id } of await docker.listContainers({ all: true })) await docker.getContainer(Id).remove({ force: true })
  await eventually('the device goes with the last container', async () => !/skeinwg|SKEIN_NET/.test(await routingStateOn(h1)))
  t.match(await cliOf(`${dir}/new`)(`restore ${dir}/backup --name new`), { code: 0 })
  h1.peer = await upInLab(h1.engine, 'new')
  await using restored = await connect(h1.peer.invite!.manager)
  await eventually('the service runs', async () => (await restored.services.get('web')).running === 1)
  t.match(await restored.networks.get('net'), { routed: true, subnet, routing: { nodes: [{ name: 'new', tasks: 1 }] } })
  t.match((await restored.networks.create({ name: 'more', routed: true })).subnet, /^172\.2[4-7]\./)
})

t.test('the uplink has carried nothing of these networks in plain text', async (t) => {
  capture.kill()
  const packets = await captured
  t.match(packets, /\.7947 > .*\.7947: UDP/)
  t.same(packets.match(/plaintext-\d|cgi-bin|IP 10\.(19[2-9]|20[0-7])\..*/g), null)
})

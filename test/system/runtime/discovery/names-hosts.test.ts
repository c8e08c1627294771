/**
 * Tests DNS service discovery in containers, and `skein doctor --host`, on a host that is set up like a typical distribution:
 * with systemd-resolved's stub address, `ndots` and its own firewall. `enterLab` isolates the test's network and mounts from the
 * real host. `runIn` runs a script in a service's container.
 */
import '../../../support/short-watch.js'
import { execFileSync, execSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createPeer, dockerDriver } from '../../../../lib/index.js'
import { encodeDnsAnswer, readQuery } from '../../../../lib/runtime/ingress/proxy/names/dns-messages.js'
import { enterLab, eventually } from '../../../support/engine.js'
import { cliOf, runIn } from '../../../support/engine-cli.js'

const lab = await enterLab()
t.setTimeout(600_000)
const dir = lab.dir()
for (const host of ['127.0.0.53', lab.here.address]) {
  const socket = createSocket('udp4', (bytes, from) => {
    const query = readQuery(bytes)
    const addresses = query?.name === 'outside.test' ? ['192.0.2.7'] : []
    if (query !== undefined) socket.send(encodeDnsAnswer(query, { addresses, ttlSeconds: 0 }, 'udp'), from.port, from.address)
  })
  await once(socket.bind(53, host).unref(), 'listening')
}
writeFileSync(`${dir}/resolv.conf`, 'nameserver 127.0.0.53\noptions ndots:0\n')
execFileSync('mount', ['--bind', `${dir}/resolv.conf`, '/etc/resolv.conf'])
mkdirSync('/run/systemd/resolve', { recursive: true })
writeFileSync('/run/systemd/resolve/resolv.conf', `nameserver ${lab.here.address}\n`)
const engine = await lab.startEngine()
await engine.importBusybox()
process.env.DOCKER_HOST = `unix://${engine.socket}`
const peer = await createPeer({
  name: 'one',
  dir: `${dir}/peer`,
  listen: '127.0.0.1:0',
  drivers: [dockerDriver()],
  logger: silentLogger,
})
t.teardown(() => peer.stop())
const skein = cliOf(`${dir}/peer`)
const service = { image: 'busybox', command: 'httpd -f -h /etc', stop_signal: 'SIGKILL' }
writeFileSync(`${dir}/stack.json`, JSON.stringify({ services: { db: service, tuned: { ...service, dns_opt: ['ndots:1'] } } }))
const fetchDb = () => runIn(engine, 'a_tuned', 'wget -qO- http://db/group')

t.test('a correctly configured host passes the check, which needs no registry and leaves nothing behind', async (t) => {
  const before = await engine.docker.listImages()
  t.match(await skein('doctor --host'), { code: 0, text: /^✔ rights .*\n✔ firewall .*\n✔ names .* on one\n\? ports .*\n$/ })
  t.match(await cliOf(lab.dir())('doctor --host'), { code: 0, text: /✔ names .* on localhost\n.*\n.*no peer runs here/ })
  t.same(await engine.leftovers(), [])
  t.equal((await engine.docker.listImages()).length, before.length)
})

t.test('deploy, node ls and doctor print the missing firewall rule, and adding it fixes name resolution', async (t) => {
  const rules =
    'type filter hook input priority 0; policy drop; iif lo accept; ct state established,related accept; udp dport 53 accept;'
  execFileSync('nft', [`table inet host { chain input { ${rules} }; }`])
  const deployed = await skein(`stack deploy -c ${dir}/stack.json a`)
  t.match(deployed, { code: 0, text: /warning: no name resolves in containers on one: the firewall/ })
  const command = /run: (nft .*)/.exec(deployed.text)?.[1] ?? 'false'
  t.match((await skein('node ls --wide')).text, command)
  const [host, all] = await Promise.all([skein('doctor --host'), skein('doctor --format json')])
  t.match(host, { code: 1, text: command })
  const findings: readonly { check: string; state: string }[] = JSON.parse(all.text).findings
  // In doctor's findings, `watch` is a warning, and `stop` means that it is unsafe to stop a node.
  t.match(
    findings.find(({ check }) => check === 'firewall'),
    { state: 'watch' },
  )
  t.same(
    findings.flatMap(({ check, state }) => (state === 'stop' ? check : [])),
    [],
    'nothing prevents a stop',
  )
  execSync(command)
  t.equal(await fetchDb(), 'root:x:0:')
  await eventually(
    'the warning is gone',
    async () => (await peer.nodes.get('one')).description?.driverStatus?.docker?.namesObstacle === undefined,
  )
  execFileSync('nft', ['delete table inet host'])
})

t.test("services are found with the machine's ndots, and with their own", async (t) => {
  t.equal(await fetchDb(), 'root:x:0:')
  t.equal(await runIn(engine, 'a_db', 'wget -qO- http://tuned/group'), 'root:x:0:')
})

t.test('external names still resolve after the peer stops, on a host that uses systemd-resolved', async (t) => {
  t.match(await runIn(engine, 'a_db', 'nslookup -type=a outside.test.'), '192.0.2.7')
  await peer.stop({ tasks: 'keep' })
  t.match(await runIn(engine, 'a_db', 'nslookup -type=a outside.test.'), '192.0.2.7')
})

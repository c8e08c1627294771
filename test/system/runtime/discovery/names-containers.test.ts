/**
 * Tests DNS service discovery between containers on three hosts. Each host has its own Docker engine and network namespace, in an
 * isolated test network (the "lab"). Host a is the manager. NAMES_CUTS=10,30,90 sets the durations of the network partitions, in
 * seconds.
 */
import { execFile, execFileSync, spawn } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createPeer, dockerDriver } from '../../../../lib/index.js'
import { encodeDnsAnswer, readQuery } from '../../../../lib/runtime/ingress/proxy/names/dns-messages.js'
import { enterLab, eventually, nodeVolumes, type TestEngine } from '../../../support/engine.js'

const lab = await enterLab()
t.setTimeout(900_000)
const long = { timeout: 600_000 }
const main = fileURLToPath(new URL('../../../../npm/cli.js', import.meta.url))
const cwd = fileURLToPath(new URL('../../../../../examples/voting-app', import.meta.url))
const dir = lab.dir()

// The lab's own DNS servers. Only machine a has the first, which stands for systemd-resolved.
await serveDns('127.0.0.53', '192.0.2.1')
await serveDns(lab.here.address, '192.0.2.2')
writeFileSync(`${dir}/resolv.conf`, `nameserver 127.0.0.53\nnameserver ${lab.here.address}\n`)
execFileSync('mount', ['--bind', `${dir}/resolv.conf`, '/etc/resolv.conf'])

const [a, b, c] = await Promise.all([lab.startEngine(), lab.addMachine().startEngine(), lab.addMachine().startEngine()])
const engines = [a, b, c]
execFileSync('iptables', ['-A', 'FORWARD', '-i', 'lab', '-o', 'lab', '-j', 'ACCEPT'])
await a.importBusybox()
await copyImage('busybox:latest')
const manager = await createPeer({
  name: 'a',
  dir: `${dir}/peer`,
  listen: `${lab.here.address}:7000`,
  drivers: [dockerDriver({ socket: a.socket })],
  logger: silentLogger,
})
t.teardown(() => manager.stop({ timeoutMs: 0 }))
const [peerB, peerC] = await Promise.all([up('b', b), up('c', c)])

async function serveDns(host: string, address: string): Promise<void> {
  const socket = createSocket('udp4', (bytes, from) => {
    const query = readQuery(bytes)
    const addresses = query?.name === 'outside.test' ? [address] : []
    if (query !== undefined) socket.send(encodeDnsAnswer(query, { addresses, ttlSeconds: 0 }, 'udp'), from.port, from.address)
  })
  await once(socket.bind(53, host).unref(), 'listening')
}

async function copyImage(name: string): Promise<void> {
  for (const { docker } of [b, c]) await once((await docker.loadImage(await a.docker.getImage(name).get())).resume(), 'end')
}

async function up(name: string, { machine, socket, dir: home }: TestEngine, privileges: readonly string[] = []) {
  const flags = ['--name', name, '--dir', `${home}/peer`, '--listen', `${machine.address}:7000`, '--docker', socket]
  const program = [process.execPath, main, 'up', '--keep-tasks', ...flags, '--join', await manager.invite('worker')]
  const child = machine.spawn('setpriv', [...privileges, ...program], { stdio: 'ignore' })
  child.unref()
  await eventually(`${name} is ready`, async () =>
    (await manager.nodes.list()).items.some(({ state, description }) => description?.pid === child.pid && state === 'ready'),
  )
  return child
}

async function skein(line: string): Promise<string> {
  const env = { PATH: process.env.PATH }
  return (await promisify(execFile)(process.execPath, [main, '--dir', `${dir}/peer`, ...line.split(' ')], { cwd, env })).stderr
}

function deploy(stack: string, file: object, flags = ''): Promise<string> {
  writeFileSync(`${dir}/${stack}.json`, JSON.stringify(file))
  return skein(`stack deploy ${flags}-c ${dir}/${stack}.json ${stack}`)
}

const on = (node: string) => ({ placement: { constraints: [`node.name == ${node}`] }, update_config: { monitor: '200ms' } })

/** A service that answers HTTP with the word and its slot, on a port that it does not declare. */
function echoService(word: string, port: number, node: string, more: object = {}) {
  const command = ['sh', '-c', `echo ${word}$$SKEIN_SLOT > /tmp/index.html; exec httpd -f -h /tmp -p ${port}`]
  return { image: 'busybox', command, stop_signal: 'SIGKILL', deploy: on(node), ...more }
}

async function containerOf({ docker }: TestEngine, service: string) {
  const found = (await docker.listContainers()).find(({ Names }) => Names[0]?.startsWith(`/${service}.`))
  return docker.getContainer(found?.Id ?? 'none')
}

/** Runs a script in a container of the service, through the engine. Returns the output, or '' if no container runs. */
async function inside(engine: TestEngine, service: string, script: string): Promise<string> {
  try {
    const exec = await (await containerOf(engine, service)).exec({
      Cmd: ['sh', '-c', script],
      AttachStdout: true,
      AttachStderr: true,
      Tty: true,
    })
    return (await text(await exec.start({ Tty: true }))).replaceAll('\r', '').trim()
  } catch {
    return ''
  }
}

const wget = (...hosts: string[]) => hosts.map((host) => `timeout 20 wget -qO- http://${host}/`).join('; ')
const lookUp = (name: string) => `nslookup -type=a ${name} | sed -n 's/^Address: //p'`
const rulesOf = ({ machine }: TestEngine) => text(machine.spawn('iptables-save', []).stdout as NodeJS.ReadableStream)

const shop = {
  services: {
    client: echoService('client', 80, 'a', { networks: ['default', 'back'] }),
    web: echoService('web', 80, 'b', { ports: ['80:80'], deploy: { ...on('b'), replicas: 2 } }),
    api: echoService('api', 80, 'c', { dns: [lab.here.address] }),
    db: echoService('db', 5432, 'c', { networks: { back: { aliases: ['postgres.internal'] } } }),
  },
  networks: { back: { internal: true } },
}

t.test('containers reach the services of their networks on any node and any port', long, async (t) => {
  t.notMatch(await deploy('shop', shop), 'will not find')
  const client = (script: string) => inside(a, 'shop_client', script)
  t.match(await client(wget('web', 'api', 'API.shop', 'shop_api')), /^web\d\napi1\napi1\napi1$/)
  t.equal(await client(wget('db:5432', 'postgres.internal:5432')), 'db1\ndb1')
  t.equal(await inside(c, 'shop_db', wget('client')), 'client1', 'also from an internal network')
  t.equal(await client(`for i in $(seq 40); do ${wget('web')}; done | sort -u`), 'web1\nweb2')
  const eachTask = `for at in $(${lookUp('tasks.web')}); do ${wget('$at')}; done | sort`
  t.equal(await client(eachTask), 'web1\nweb2')
  t.equal(await inside(b, 'shop_web', eachTask), 'web1\nweb2')
  t.equal(await inside(c, 'shop_db', lookUp('db')), await inside(c, 'shop_db', 'hostname -i'), 'a server can bind to its name')

  t.match(await inside(c, 'shop_api', wget('db:5432')), 'bad address')
  const hidden = await inside(c, 'shop_db', lookUp('client'))
  t.match(hidden, /^[\d.]+$/)
  t.match(
    await inside(c, 'shop_api', `nc -w 1 ${hidden} 80 </dev/null`),
    'timed out',
    'an address from another network is unreachable too',
  )
})

t.test('UDP reaches an undeclared port', long, async (t) => {
  // Busybox has no UDP server, so Node runs in the containers' network namespaces.
  const runInNetworkOf = async (engine: TestEngine, service: string, script: string) => {
    const { State } = await (await containerOf(engine, service)).inspect()
    const program = [process.execPath, '-e', `const udp = dgram.createSocket('udp4'); ${script}`]
    const child = spawn('nsenter', [`--net=/proc/${State.Pid}/ns/net`, ...program])
    t.teardown(() => child.kill())
    return String(await once(child.stdout, 'data', { signal: AbortSignal.timeout(60_000) })).trim()
  }
  await runInNetworkOf(
    c,
    'shop_api',
    `udp.on('message', (data, to) => udp.send(data, to.port, to.address)).bind(8125, console.log)`,
  )
  const address = await inside(a, 'shop_client', lookUp('api'))
  const script = `udp.on('message', (data) => console.log(String(data))).connect(8125, '${address}', () => udp.send('ping'))`
  for (const way of ['looked up', 'known']) t.equal(await runInNetworkOf(a, 'shop_client', script), 'ping', way)
})

t.test('other names resolve as without skein', long, async (t) => {
  t.equal(await inside(a, 'shop_client', lookUp('outside.test')), '192.0.2.1', "by the machine's loopback server")
  t.equal(await inside(b, 'shop_web', lookUp('outside.test')), '192.0.2.2', 'by the next server if that is down')
  t.equal(await inside(c, 'shop_api', lookUp('outside.test')), '192.0.2.2', "by the service's own server")
  t.equal(await inside(c, 'shop_db', lookUp('outside.test')), '', 'not at all on an internal network')
})

t.test("a container's very first query finds a service on its second network", long, async (t) => {
  const task = { image: 'busybox', command: ['wget', '-qO-', 'http://db:5432/'], networks: ['shop_default', 'shop_back'] }
  const { id } = await manager.services.create({ name: 'once', task, restart: { when: 'none' }, placement: on('b').placement })
  const ended = async () =>
    (await manager.tasks.list({ service: id })).items.find(({ observed }) => /complete|failed|rejected/.test(observed))
  t.equal((await eventually('the task ends', ended)).observed, 'complete')
  await manager.services.remove(id)
})

t.test(
  'an address that a container has resolved still works after restarts of the peer and the proxy, and a firewall reload',
  long,
  async (t) => {
    const { id } = await containerOf(b, 'shop_web')
    const held = await inside(b, 'shop_web', lookUp('api'))
    // After a kill, a slow restart would get new containers.
    peerB.kill('SIGTERM')
    await once(peerB, 'exit')
    await up('b', b)
    t.equal((await containerOf(b, 'shop_web')).id, id)
    await t.resolves(eventually('the new peer serves it', async () => (await inside(b, 'shop_web', wget(held))) === 'api1'))

    const address = await inside(a, 'shop_client', lookUp('api'))
    const responds = () => eventually('api answers', async () => (await inside(a, 'shop_client', wget(address))) === 'api1')
    process.kill(manager.metrics().skein_ingress_pid as number, 'SIGKILL')
    await t.resolves(responds())
    execFileSync('sh', ['-c', 'iptables-save | grep -v SKEIN | iptables-restore'])
    t.match(await inside(a, 'shop_client', wget(address)), /^api1$|^wget: /, 'web, which publishes port 80, does not answer')
    await t.resolves(responds())
  },
)

for (const seconds of (process.env.NAMES_CUTS ?? '0').split(',').map(Number))
  t.test(`names are right again after a cut of at least ${seconds} s`, long, async (t) => {
    const name = `late${seconds}`
    b.machine.cutOff()
    await Promise.all([
      sleep(seconds * 1000),
      deploy(name, {
        services: { [name]: echoService('late', 81, 'c') },
        networks: { default: { name: 'shop_default', external: true } },
      }),
    ])
    t.match(await inside(b, 'shop_web', wget('web')), /^web\d$/, 'the node goes on with its last routes')
    b.machine.reconnect()
    const healedMs = performance.now()
    await eventually('b finds the new service', async () => (await inside(b, 'shop_web', wget(`${name}:81`))) === 'late1')
    await eventually('a reaches b', async () => /^web\d$/.test(await inside(a, 'shop_client', wget('web'))))
    t.comment(`right again after ${Math.round(performance.now() - healedMs)} ms`)
    await skein(`stack rm ${name}`)
    await t.resolves(
      eventually('the name is gone', async () => (await inside(b, 'shop_web', wget(name))).includes('bad address')),
    )
  })

t.test('firewall rules are removed with their network', long, async (t) => {
  t.match(await rulesOf(b), 'SKEIN')
  await skein('stack rm shop')
  for (const engine of engines) {
    await eventually('the engine is clean', async () => (await engine.leftovers()).length === 0)
    t.notMatch(await rulesOf(engine), 'SKEIN')
  }
})

t.test('the voting app works through each node, with every call crossing to another node', long, async (t) => {
  // The sources are mounted, because voting-app.test.ts covers the build.
  const mounted = { image: 'busybox', volumes: [...nodeVolumes(), `${cwd}:/app:ro`], stop_signal: 'SIGKILL' }
  const nodes = { vote: 'a', queue: 'b', worker: 'c', db: 'a', result: 'b' }
  const services = Object.fromEntries(
    Object.entries(nodes).map(([name, node]) => [name, { ...mounted, command: ['node', `/app/${name}.mjs`], deploy: on(node) }]),
  )
  await deploy('voting', { services }, '--no-build -c compose.yaml ')
  const page = async ({ machine }: TestEngine, path: string, method = 'GET') =>
    (await fetch(`http://${machine.address}${path}`, { method, headers: { connection: 'close' } })).text()
  await eventually('the app listens', async () =>
    (await page(a, ':8080/?option=Coffee', 'POST').catch(() => '')).includes('You voted'),
  )
  for (const engine of engines) t.match(await page(engine, ':8080/?option=Tea', 'POST'), 'You voted for Tea')
  for (const engine of engines)
    await t.resolves(eventually('all votes are counted', async () => (await page(engine, ':8081/')).includes('Tea: 3')))
  await skein('stack rm voting')
})

t.test(
  'a peer without CAP_NET_ADMIN causes a warning, and its containers resolve only services on their own node',
  long,
  async (t) => {
    peerC.kill('SIGKILL')
    await up('c', c, ['--bounding-set', '-net_admin'])
    const file = {
      services: { one: echoService('one', 80, 'c'), two: echoService('two', 80, 'c'), far: echoService('far', 80, 'a') },
    }
    const output = await deploy('plain', file)
    t.match(output, /containers on c find each other by name only on that node: .*CAP_NET_ADMIN/)
    t.match(output, 'plain_one on c will not find plain_far')
    t.equal(await inside(c, 'plain_one', wget('two')), 'two1')
    t.equal(await inside(a, 'plain_far', wget('one')), 'one1', 'other nodes still reach it')
  },
)

/**
 * Tests `skein docker-socket`, which serves a Docker-compatible API, with real Traefik, Prometheus and `docker`. They run on
 * `edge`, a worker without a Docker engine, and reach the tasks of two other nodes. Each machine is a network namespace in a
 * sandbox (the lab).
 */
import '../../../support/short-watch.js'
import { type ChildProcess, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { type Cluster, dockerDriver, type ServiceSpec } from '../../../../lib/index.js'
import { startPeer } from '../../../support/cluster.js'
import { enterLab, eventually, type Machine } from '../../../support/engine.js'
import { cliMain, publish } from '../../../support/engine-cli.js'
import { apiAt } from '../../../unit/frontends/docker-api/support.js'

const lab = await enterLab()
t.setTimeout(300_000)
const [traefik, prometheus] = ['/usr/local/lib/skein-test-traefik/bin/traefik', '/usr/local/bin/prometheus']
const dockers = ['/usr/bin/docker', '/usr/local/lib/skein-test-docker-cli/bin/docker']
const needs = (...programs: string[]) => ({
  skip: !programs.every(existsSync) && `needs ${programs.join(', ')}`,
  timeout: 200_000,
})
const [dir, edge, far] = [lab.dir(), lab.addMachine(), lab.addMachine()]
const host = `unix://${dir}/docker.sock`

function start(machine: Machine, program: string, args: readonly string[]): ChildProcess {
  const child = machine.spawn(program, args, { stdio: ['ignore', 'pipe', 'ignore'] })
  t.teardown(() => void child.kill('SIGKILL'))
  return child
}

async function skein(machine: Machine, ...args: string[]): Promise<ChildProcess> {
  const child = start(machine, process.execPath, [cliMain, ...args])
  await once(child.stdout as Readable, 'data')
  return child
}

const onEdge = (...command: string[]) => text(start(edge, command[0] ?? '', command.slice(1)).stdout as Readable)
const fetchOnEdge = async (url: string) => (await onEdge('timeout', '20', 'busybox', 'wget', '-qO-', url)).trim()
const fetchText = async (url: string) => (await fetch(url).catch(() => undefined))?.text()

const [engine, registry] = await Promise.all([lab.startEngine(), lab.startRegistry()])
// A service in a namespace other than `default` may not use the engine's local images, so the image is pushed to a registry.
const image = `${registry.address}/busybox:latest`
await engine.importBusybox(image)
await publish(engine, image)
const drivers = [dockerDriver({ socket: engine.socket })]
const peer = await startPeer(t, { name: 'main', dir: lab.dir(), listen: `${lab.here.address}:0`, drivers, timing: {} })
const join = await peer.invite('worker')
const up = (machine: Machine, name: string) =>
  skein(machine, 'up', '--name', name, '--dir', `${dir}/${name}`, '--listen', `${machine.address}:7470`, '--join', join)
const [edgePeer] = await Promise.all([up(edge, 'edge'), up(far, 'far')])

/** A service whose tasks each serve, at `/metrics`, a metric that is named after the task. */
function server(name: string, port: string, more: Partial<ServiceSpec>): ServiceSpec {
  const script = `cd $(mktemp -d); echo "$ME 1" > metrics; echo serving; exec busybox httpd -f -p ${port}`
  const task = { command: ['sh', '-c', script], env: { ME: `${name}{{.Task.Slot}}` }, stopGraceMs: 0, ...more.task }
  const labels = {
    'traefik.http.routers.all.rule': 'PathPrefix(`/`)',
    'traefik.http.services.all.loadbalancer.server.port': '80',
  }
  return { name, labels, ...more, task }
}

await peer.namespaces.create({ name: 'shop' })
const shop = peer.namespace('shop')
// This subnet has room for only five virtual addresses, fewer than its seven tasks. A virtual address is a node-local IP address
// that the node's proxy forwards to a service or task.
await peer.networks.create({ name: 'tiny', engine: { subnet: '172.29.0.0/28' } })
const networks = ['tiny']
const onFar = { constraints: [`node.id == ${(await peer.nodes.get('far')).id}`] }
// `box` is one container, `proc` is six processes on `far`, and `own` is a container in the namespace `shop`.
await Promise.all([
  peer.services.create(server('box', '80', { task: { image, networks } }), { wait: true }),
  peer.services.create(server('proc', '$PORT', { task: { networks }, ports: [{}], mode: { replicas: 6 }, placement: onFar }), {
    wait: true,
  }),
  shop.services.create(server('own', '80', { task: { image } }), { wait: true }),
])
const allTaskMetrics = ['box1 1', ...[1, 2, 3, 4, 5, 6].map((slot) => `proc${slot} 1`)]
const socket = await skein(edge, 'docker-socket', host, '--dir', `${dir}/edge`)
const api = apiAt(t, `${dir}/docker.sock`)

/** Each task's IP address, as the Docker API on `edge` reports it. */
async function reportedAddresses(): Promise<readonly string[]> {
  const tasks: readonly { NetworksAttachments: { Addresses: string[] }[] }[] = (await api.request('GET /tasks')).body
  return tasks.map(({ NetworksAttachments }) => NetworksAttachments[0]?.Addresses[0]?.replace('/32', '') ?? '')
}

await t.test(
  'task addresses work as soon as they are reported, and survive a crash of docker-socket and of the proxy',
  async (t) => {
    const addresses = await reportedAddresses()
    const responses = () => Promise.all(addresses.map((address) => fetchOnEdge(`http://${address}/metrics`)))
    t.same(await responses(), allTaskMetrics)
    const [{ Addr }] = (await api.request('GET /services/box')).body.Endpoint.VirtualIPs
    t.equal(await fetchOnEdge(`http://${Addr.replace('/32', '')}/metrics`), 'box1 1')
    socket.kill('SIGKILL')
    const proxy = Number(spawnSync('pgrep', ['-P', String(edgePeer.pid), '-f', 'proxy'], { encoding: 'utf8' }).stdout)
    process.kill(proxy || Number.NaN, 'SIGKILL')
    await eventually(
      'a new proxy serves',
      async () => (await fetchOnEdge(`http://${addresses[0]}/metrics`)) === allTaskMetrics[0],
    )
    t.same(await responses(), allTaskMetrics)
    // With a join string, the command has to find its node by itself.
    await skein(edge, 'docker-socket', host, '--connect', await peer.invite('manager'))
    t.same(await reportedAddresses(), addresses)
  },
)

await t.test('a container reaches the tasks of its networks and no others, and names keep their addresses', async (t) => {
  // The addresses at which these tasks are reachable from the node `main`.
  const addressesIn = async (cluster: Cluster, ids: readonly string[]) =>
    Object.values((await cluster.tasks.addresses('main', ids)).addresses)
  const [ids = [], ownIds = []] = await Promise.all(
    [peer, shop].map(async ({ tasks }) => (await tasks.list()).items.map(({ id }) => id)),
  )
  t.same(await addressesIn(shop, ids), [], 'a tenant gets no address of a foreign task')
  const hosts = [...(await addressesIn(peer, ids)), ...(await addressesIn(shop, ownIds))]
  const reached = async (cluster: Cluster, service: string, targets: readonly string[]): Promise<readonly string[]> => {
    let output = ''
    const script = targets.map((target) => `timeout 20 wget -qO- http://${target}/metrics 2>/dev/null`).join(';')
    await cluster.tasks.exec(service, ['sh', '-c', script], { onOutput: (_stream, data) => (output += Buffer.from(data)) })
    return output.trim().split('\n')
  }
  t.same(await reached(peer, 'box', hosts), allTaskMetrics)
  t.same(await reached(shop, 'own', hosts), ['own1 1'])
  t.match(await reached(peer, 'box', ['proc']), [/^proc\d 1$/])
})

await t.test('Traefik balances over the tasks of all nodes', needs(traefik), async (t) => {
  const quiet = ['--global.checknewversion=false', '--global.sendanonymoususage=false']
  const child = start(edge, traefik, [...quiet, '--entrypoints.web.address=:80', `--providers.swarm.endpoint=${host}`])
  const seen = new Set<string>()
  await eventually('every task has answered', async () => {
    const response = (await fetchText(`http://${edge.address}/metrics`))?.trim() ?? ''
    return allTaskMetrics.includes(response) && seen.add(response).size === allTaskMetrics.length
  })
  t.same([...seen].sort(), allTaskMetrics)
  child.kill('SIGKILL')
})

await t.test('Prometheus discovers nodes, services and tasks, and scrapes them', needs(prometheus), async (t) => {
  const jobs = ['tasks', 'services', 'nodes'].map((role) => ({ job_name: role, dockerswarm_sd_configs: [{ host, role }] }))
  writeFileSync(`${dir}/prometheus.yml`, JSON.stringify({ global: { scrape_interval: '1s' }, scrape_configs: jobs }))
  const child = start(edge, prometheus, [`--config.file=${dir}/prometheus.yml`, `--storage.tsdb.path=${dir}/data`])
  const counts = await eventually('all targets are scraped', async () => {
    const response = await fetchText(`http://${edge.address}:9090/api/v1/targets`)
    const targets: { scrapePool: string; health: string }[] = response?.startsWith('{')
      ? JSON.parse(response).data.activeTargets
      : []
    const found = targets.map(({ scrapePool, health }) => (scrapePool === 'nodes' ? 'node' : `${scrapePool} ${health}`))
    return found.length >= 12 && !found.some((each) => each.endsWith('unknown')) && found.sort()
  })
  t.same(counts, [...Array(3).fill('node'), ...Array(2).fill('services up'), ...Array(7).fill('tasks up')])
  child.kill('SIGKILL')
})

for (const program of dockers)
  await t.test(`${program} lists, reads, enters and measures tasks of other nodes`, needs(program), async (t) => {
    const docker = (line: string, ...more: string[]) => onEdge(program, '-H', host, ...line.split(' '), ...more)
    const box = (await docker('ps -q -f name=box')).trim()
    const [table, logs, ofService, user, terminal, stats] = await Promise.all([
      docker('ps'),
      docker(`logs ${box}`),
      docker('service logs box'),
      docker(`exec -u nobody -e A=1 -w /tmp ${box} sh -c`, 'echo $(id -un) $A $PWD'),
      docker(`exec -t ${box} tty`),
      docker('stats --no-stream --format', '{{.Name}} {{.MemUsage}}'),
    ])
    t.match(table, /\n\w{12} +\S+busybox:latest +"sh -c .*ago +Up .* box\.1\.\w{25}\n/)
    t.same([logs, user], ['serving\n', 'nobody 1 /tmp\n'])
    t.match(ofService, /^box\.1\.\w{12}@main +\| serving\n$/)
    t.match(terminal, /^\/dev\/pts\/\d+\r\n$/)
    t.equal(stats.match(/^\w+\.\d\.\w{25} [1-9][\d.]*[KM]iB \//gm)?.length, 7, stats)
  })

await t.test('a peer that stops leaves no address behind', async (t) => {
  t.match(await onEdge('ip', 'route', 'show', 'table', 'local'), 'dev skein-')
  edgePeer.kill('SIGTERM')
  await once(edgePeer, 'exit')
  t.notMatch(await onEdge('sh', '-c', 'ip link; iptables-save'), /skein/i)
})

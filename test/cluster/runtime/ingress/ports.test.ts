/**
 * Tests published TCP and UDP ports, like Swarm's routing mesh, on real peers that each have their own loopback address. By
 * default, `deploy` runs a task that sends its id and then echoes. `requestTcp` returns that id, `greet` also keeps the
 * connection open, and `exchange` sends data on it and returns the echo.
 */
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createPeer, type Peer, type PeerOptions } from '../../../../lib/index.js'
import { eventually } from '../../../support/engine.js'
import { freePort } from '../../../support/ports.js'
import { converged, deploy, echoTask, exchange, greet, requestTcp, requestUdp } from '../../../support/reach.js'

if (process.platform !== 'linux') {
  t.plan(0, 'needs loopback addresses other than 127.0.0.1')
  process.exit()
}
t.setTimeout(600_000)

const [hostA, hostB, hostC, hostD] = ['127.0.26.1', '127.0.26.2', '127.0.26.3', '127.0.26.4'] as const
const hosts = [hostA, hostB, hostC]
const a = await createPeer({ name: 'a', listen: `${hostA}:0`, logger: silentLogger })
const workers: Peer[] = []
const b = await addWorker('b', { listen: `${hostB}:0`, trustedNetwork: true })
const c = await addWorker('c', { listen: `${hostC}:0` })

async function addWorker(name: string, options: PeerOptions): Promise<Peer> {
  const peer = await createPeer({ name, join: await a.invite('worker'), logger: silentLogger, ...options })
  workers.push(peer)
  return peer
}

const on = ({ id }: Peer) => ({ constraints: [`node.id == ${id}`] })
const responds = (host: string, port: number) =>
  eventually(`${host}:${port} answers`, () => requestTcp(host, port).catch(() => false as const))
const refuses = (host: string, port: number) =>
  eventually(`${host}:${port} refuses`, () =>
    requestTcp(host, port).then(
      () => false,
      (error) => error.code === 'ECONNREFUSED',
    ),
  )
const tasksOf = async (name: string) => (await a.tasks.list()).items.filter(({ serviceName }) => serviceName === name)
const proxyPidOf = (peer: Peer) => eventually('the proxy reports', () => peer.metrics().skein_ingress_pid as number | undefined)

t.afterEach(async () => {
  for (const peer of workers.splice(2)) await peer.stop({ timeoutMs: 0 })
  for (const { id } of (await a.services.list()).items) await a.services.remove(id)
})
t.teardown(async () => {
  for (const peer of [...workers, a]) await peer.stop({ timeoutMs: 0 })
})

t.test('a port without a target or published number gives the task a PORT, and starts no proxy on other nodes', async (t) => {
  await deploy(a, { name: 'inner', ports: [{}] })
  const endpoint = await eventually('it has an endpoint', () => a.endpoints.list({ service: 'inner' })[0])
  t.equal(await responds('127.0.0.1', endpoint.ports[0] as number), endpoint.task)
  t.equal(endpoint.published, undefined)
  // The task's own node runs a proxy, which serves the task's SKEIN_SVC_ variable.
  for (const peer of [a, b, c]) if (peer.id !== endpoint.node) t.equal(peer.metrics().skein_ingress_pid, undefined)
})

t.test('every node passes TCP and UDP to two replicas on one node', async (t) => {
  const published = await freePort()
  const ports = [
    { published, balance: 'round-robin' },
    { published, protocol: 'udp', balance: 'source' },
  ] as const
  await deploy(a, { name: 'web', mode: { replicas: 2 }, placement: on(b), ports })
  const payload = randomBytes(8 * 1024 * 1024)
  const texts = ['one', '', 'x'.repeat(60_000)]
  const udpTasks = new Set<unknown>()
  for (const host of hosts) {
    await responds(host, published)
    await eventually(
      'both tasks take turns',
      async () => new Set([await requestTcp(host, published), await requestTcp(host, published)]).size === 2,
    )
    t.ok(payload.equals(await exchange((await greet(host, published)).socket, payload)), 'all bytes return after a half close')
    const replies = await requestUdp(host, published, texts)
    t.same(
      replies.map(([, text]) => text),
      texts,
    )
    for (const [task] of replies) udpTasks.add(task)
  }
  t.equal(udpTasks.size, 1, 'one source address reaches the same task through every node')
  t.match((await a.services.endpoints('web')).items[0]?.published, ports)

  // This process runs all three peers, and is blocked until the client has its answer.
  const client = `require('net').connect(${published}, '${hostC}').end('busy').pipe(process.stdout)`
  t.match(String(execFileSync(process.execPath, ['-e', client])), /busy$/, 'a busy app does not hold up the traffic')

  await t.rejects(a.services.create({ name: 'other', task: echoTask, ports: [`${published}:80`] }), {
    code: 'ERR_SKEIN_PORT_IN_USE',
    message: /taken by service web/,
  })
  const proxy = await proxyPidOf(c)
  await a.services.remove('web')
  await refuses(hostC, published)
  await eventually('the proxy has ended', () => c.metrics().skein_ingress_pid === undefined)
  t.throws(() => process.kill(proxy, 0), { code: 'ESRCH' })
})

t.test('no request fails during an update, a drain and scaling down', async (t) => {
  const published = await freePort()
  await deploy(a, { name: 'rolled', mode: { replicas: 3 }, update: { monitorMs: 500 }, ports: [{ published }] })
  for (const host of hosts) await responds(host, published)
  const [served, failures, over] = [new Set<string>(), [] as unknown[], new AbortController()]
  const clients = hosts.map(async (host) => {
    while (!over.signal.aborted)
      await requestTcp(host, published).then(
        (task) => served.add(task),
        (error) => failures.push(error),
      )
  })
  t.teardown(() => over.abort())
  for (const change of [() => a.services.restart('rolled'), () => a.nodes.drain('c'), () => a.services.scale('rolled', 1)]) {
    await change()
    await converged(a, 'rolled')
  }
  await eventually('a new task has served', () => served.size > 3)
  over.abort()
  await Promise.all([...clients, a.nodes.activate('c')])
  t.same(failures, [])
})

t.test('a draining task gets nothing new, and its stop signal waits for open connections', async (t) => {
  const published = await freePort()
  await deploy(a, { name: 'held', mode: { replicas: 2 }, placement: on(b), ports: [{ published }] })
  await responds(hostC, published)
  const open = new Map<string, Awaited<ReturnType<typeof greet>>>()
  await eventually('both tasks have a connection', async () => {
    const greeted = await greet(hostC, published)
    open.get(greeted.task)?.socket.destroy()
    return open.set(greeted.task, greeted).size === 2
  })
  await a.services.scale('held', 1)
  const { task } = await eventually('a task drains', () =>
    a.endpoints.list({ service: 'held' }).find(({ state }) => state === 'draining'),
  )
  await eventually(
    'the proxy has reported since',
    async () => (await proxyPidOf(b)) && c.metrics().skein_ingress_open_connections === 2,
  )
  for (const host of [...hosts, ...hosts, ...hosts]) t.not(await responds(host, published), task)
  for (const { socket } of open.values()) t.equal(String(await exchange(socket, 'still here')), 'still here')
  await converged(a, 'held')
})

t.test('a frozen ingress node does not hold up a drain, and a killed proxy comes back', async (t) => {
  const published = await freePort()
  await deploy(a, { name: 'frozen', placement: on(b), ports: [{ published }] })
  await responds(hostC, published)
  const { socket } = await greet(hostC, published)
  const proxy = await proxyPidOf(c)
  await eventually('the tunnel is counted', () => b.metrics().skein_ingress_tunnels)
  process.kill(proxy, 'SIGSTOP')
  try {
    await a.services.scale('frozen', 0)
    await converged(a, 'frozen')
    await eventually('the task’s node has given up on the tunnel', () => b.metrics().skein_ingress_lost_tunnels_total)
  } finally {
    // On a slow machine the peer has replaced its frozen proxy by now.
    if (c.metrics().skein_ingress_pid === proxy) process.kill(proxy, 'SIGKILL')
    socket.destroy()
  }
  await a.services.scale('frozen', 1)
  t.ok(await responds(hostC, published))
})

t.test('a task that fails its health probe is only the last resort', async (t) => {
  const [published, dir] = [await freePort(), t.testdir()]
  const health = {
    command: ['sh', '-c', 'test ! -e "$0/$SKEIN_TASK"', dir],
    intervalMs: 200,
    startIntervalMs: 200,
    retries: 1_000,
  }
  await deploy(a, { name: 'ill', task: { ...echoTask, health }, mode: { replicas: 2 }, placement: on(b), ports: [{ published }] })
  const ill = await responds(hostB, published)
  writeFileSync(join(dir, ill), '')
  const served = async (host: string) => [
    ...new Set(await Promise.all(Array.from({ length: 30 }, () => responds(host, published)))),
  ]
  await eventually('its own node avoids it', async () => !(await served(hostB)).includes(ill))
  await responds(hostC, published)
  const [other = '', ...more] = await served(hostC)
  t.same([other === ill, more], [false, []])
  writeFileSync(join(dir, other), '')
  await eventually('both serve again', async () => (await served(hostC)).length === 2)
})

t.test('host mode binds a port to one task of a node', async (t) => {
  const [published, direct] = [await freePort(), await freePort()]
  const ports = [{ published, mode: 'host', address: hostB }] as const
  await a.services.create({ name: 'bound', task: echoTask, mode: { replicas: 2 }, placement: on(b), ports })
  await responds(hostB, published)
  const pending = await eventually('the other is explained', async () =>
    (await tasksOf('bound')).find(({ why }) => /taken/.test(why)),
  )
  t.match(pending.why, `port ${hostB}:${published}/tcp is taken on 1 node by a task of bound`)
  await deploy(a, { name: 'direct', ports: [{ published: direct, mode: 'host' }] })
  t.ok(await responds('127.0.0.1', direct), 'without an address, the process listens there itself')
})

t.test('an update moves a port from host mode to ingress and back', async (t) => {
  const published = await freePort()
  await deploy(a, { name: 'moved', placement: on(b), update: { monitorMs: 0 }, ports: [{ published, mode: 'host' }] })
  for (const mode of ['ingress', 'host'] as const) {
    await a.services.update('moved', (spec) => ({ ...spec, ports: [{ published, mode }] }))
    await converged(a, 'moved')
    t.ok(await responds(mode === 'host' ? '127.0.0.1' : hostC, published))
  }
})

t.test('a task is rejected if another process holds its port, and the reason names the port and node', async (t) => {
  const port = await freePort()
  const foreign = createServer().listen(port, hostB)
  await once(foreign, 'listening')
  t.teardown(() => void foreign.close())
  // A task skips the check if the proxy is slow to answer, so the proxy must be running already.
  const other = await freePort()
  await deploy(a, { name: 'other', placement: on(b), ports: [{ published: other }] })
  await responds(hostB, other)
  for (const mode of ['host', 'ingress'] as const) {
    await a.services.create({ name: mode, task: echoTask, placement: on(b), ports: [{ published: port, mode }] })
    const { why } = await eventually('it is rejected', async () =>
      (await tasksOf(mode)).find(({ observed }) => observed === 'rejected'),
    )
    t.match(why, `${port}/tcp on node b is taken`)
    await a.services.remove(mode)
  }
})

t.test('peers on one machine share a port, and a stopping peer lets its connections finish', async (t) => {
  const published = await freePort()
  const first = await addWorker('first', { listen: `${hostD}:0` })
  await deploy(a, { name: 'shared', placement: on(b), ports: [{ published }] })
  await responds(hostD, published)
  const { socket } = await greet(hostD, published)
  const second = await addWorker('second', { listen: `${hostD}:0` })
  await a.services.update('shared', (spec) => ({
    ...spec,
    mode: { replicas: 4 },
    placement: { constraints: [`node.id != ${first.id}`] },
  }))
  await converged(a, 'shared')
  t.same(
    (await tasksOf('shared')).filter(({ node }) => node === second.id).map(({ observed }) => observed),
    ['running'],
  )
  const stopped = first.stop()
  // Keep the connection active, because a stopping peer does not wait for an idle one.
  const busy = setInterval(() => socket.write('.'), 100)
  t.teardown(() => clearInterval(busy))
  await eventually(
    'the other peer serves',
    async () => (await responds(hostD, published)) && second.metrics().skein_ingress_connections_total,
  )
  clearInterval(busy)
  t.match(String(await exchange(socket, 'last')), /^\.*last$/)
  await stopped
  const idle = await greet(hostD, published)
  const cut = idle.socket.toArray().catch(() => [])
  await second.stop({ timeoutMs: 50 })
  t.same(await cut, [], 'timeoutMs ends a connection that stays open')
})

t.test('tasks on a peer that only dials out are reached', async (t) => {
  const published = await freePort()
  const hidden = await addWorker('hidden', { listen: 'none', publishAddress: hostD })
  await deploy(a, { name: 'behind', placement: on(hidden), ports: [{ published }] })
  for (const host of [...hosts, hostD]) t.ok(await responds(host, published))
})

t.test('traffic between nodes is encrypted unless both trust the network', async (t) => {
  const published = await freePort()
  const seen: Buffer[] = []
  // Either node may open the tunnel, because a node that once responded too slowly dials out instead. So record both ends, in
  // both directions.
  const addTapped = async (name: string, host: string, trustedNetwork: boolean) => {
    const [inner, outer] = [await freePort(), await freePort()]
    const relay = createServer((from) => {
      const to = connect(inner, host).on('error', () => from.destroy())
      from.on('error', () => to.destroy())
      for (const end of [from, to]) end.on('data', (chunk: Buffer) => seen.push(chunk))
      from.pipe(to).pipe(from)
    }).listen(outer, host)
    t.teardown(() => void relay.close())
    return await addWorker(name, { listen: `${host}:${inner}`, advertise: `${host}:${outer}`, trustedNetwork, datagrams: false })
  }
  const [wary, trusting] = ['127.0.26.5', '127.0.26.6']
  const owner = await addTapped('owner', hostD, true)
  await addTapped('wary', wary, false)
  await addTapped('trusting', trusting, true)
  await deploy(a, { name: 'private', placement: on(owner), ports: [{ published }] })
  await responds(wary, published)
  // `hello` is part of the echo exchange, so finding it in the recording means plaintext.
  t.notOk(Buffer.concat(seen).includes('hello'), 'encrypted if one node does not trust the network')
  await responds(trusting, published)
  t.ok(Buffer.concat(seen).includes('hello'), 'plain if both do')
})

t.test('an unreachable worker opens the tunnels itself, and `why` names two nodes that cannot reach each other', async (t) => {
  const published = await freePort()
  const manager = await createPeer({ listen: `${hostA}:0`, logger: silentLogger })
  t.teardown(() => manager.stop())
  const join = await manager.invite('worker')
  const hide = async (name: string, host: string) =>
    addWorker(name, { join, listen: `${host}:0`, advertise: `${host}:${await freePort()}` })
  const [owner] = [await hide('hidden', hostB), await hide('aside', hostC)]
  await deploy(manager, { name: 'behind', placement: on(owner), ports: [{ published }] })
  await responds(hostA, published)
  const explainUrl = (host: string) => manager.why(`tcp://${host}:${published}`)
  await eventually('every step is good', async () => (await explainUrl(hostA)).steps.every(({ state }) => state === 'ok'))
  const broken = await eventually('the tunnel is named', async () =>
    (await explainUrl(hostC)).steps.find(({ step, state }) => step === 'tunnel' && state === 'broken'),
  )
  t.match(broken.text, /^no connection passes from aside to hidden/)
})

t.test('workers keep forwarding with their last known routes while the managers are down', async (t) => {
  const published = await freePort()
  const manager = await createPeer({ listen: `${hostA}:0`, logger: silentLogger })
  t.teardown(() => manager.stop())
  const join = await manager.invite('worker')
  const owner = await addWorker('owner', { join, listen: `${hostB}:0` })
  await addWorker('entry', { join, listen: `${hostC}:0` })
  await deploy(manager, { name: 'alone', placement: on(owner), ports: [{ published }] })
  const task = await responds(hostC, published)
  await manager.stop()
  t.equal(await requestTcp(hostC, published), task)
})

/**
 * Tests that a port counts as taken outside Linux too, when another program listens on it only on loopback. There the kernel allows
 * a second bind on all addresses, so the tests imitate that `listen`.
 */
import { once } from 'node:events'
import { type AddressInfo, createServer, type ListenOptions, Server, Socket } from 'node:net'
import { networkInterfaces } from 'node:os'
import t, { type Test } from 'tap'
import { systemClock } from '../../../../lib/base/system.js'
import { serveHttp } from '../../../../lib/features/web/http-server.js'
import { listenOnPort } from '../../../../lib/frontends/docker-api/http/listen.js'
import { serveLab } from '../../../../lib/lab/raft-lab/serve.js'
import { bindTcp, describeBindError } from '../../../../lib/runtime/ingress/bind.js'
import { handleOf } from '../../../../lib/runtime/ingress/handles.js'
import { TaskPorts } from '../../../../lib/runtime/ingress/peer/task-ports.js'
import { startPeer } from '../../../support/cluster.js'
import { freePort } from '../../../support/ports.js'
import { selfSigned } from '../../../support/self-signed.js'
import { aTask } from '../agent/fakes.js'

const hasIPv6 = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === '::1'))

/**
 * Until the test ends, the platform is macOS, and listening on all addresses always succeeds.
 * @param privilegedPort A port that only root may bind on one address, as are those below 1024.
 */
function imitateMac(t: Test, privilegedPort?: number): void {
  t.intercept(process, 'platform', { value: 'darwin' })
  const { listen } = Server.prototype
  t.capture(Server.prototype, 'listen', function (this: Server, at: ListenOptions | number, ...rest: unknown[]) {
    const { port, host = '::' } = typeof at === 'number' ? { port: at, host: rest.shift() } : at
    const isWildcard = port !== undefined && (host === '::' || host === '0.0.0.0')
    if (!isWildcard && port !== undefined && port === privilegedPort) {
      process.nextTick(() => this.emit('error', Object.assign(new Error('listen EACCES'), { code: 'EACCES' })))
      return this
    }
    return Reflect.apply(listen, this, [isWildcard ? { port: 0, host: '127.0.0.1' } : at, ...rest])
  })
}

/** Starts a development server, and returns it with its port. */
async function otherProgram(t: Test, host = '127.0.0.1') {
  const port = await freePort()
  const server = createServer((socket) => socket.destroy()).listen({ port, host })
  t.teardown(() => void server.close())
  await once(server, 'listening')
  return { server, port }
}

t.test('a published port is in use if another program has it on 127.0.0.1, until that program stops', async (t) => {
  const { server, port } = await otherProgram(t)
  imitateMac(t)
  const claim = { port, protocol: 'tcp' } as const
  for (const each of [claim, { ...claim, address: '0.0.0.0' }, { ...claim, address: '::' }]) {
    const outcome = await bindTcp(each).then(
      (bound) => bound.close(),
      (error: unknown) => describeBindError(each, 'mac', error),
    )
    t.match(outcome, /it is in use by another process/)
  }
  await once(server.close(), 'close')
  await t.resolves(bindTcp(claim).then((bound) => void bound.close()))
})

t.test('the program that has the port sees no connection, however often the bind is retried', async (t) => {
  const [onLoopback, onWildcard] = [await otherProgram(t), await otherProgram(t, '0.0.0.0')]
  const connections = t.capture(Socket.prototype, 'connect', Socket.prototype.connect)
  await t.test('on all addresses', async (t) => {
    t.intercept(process, 'platform', { value: 'darwin' })
    await t.rejects(bindTcp({ port: onWildcard.port, protocol: 'tcp', address: '0.0.0.0' }), { code: 'EADDRINUSE' })
  })
  imitateMac(t)
  await t.rejects(bindTcp({ port: onLoopback.port, protocol: 'tcp' }), { code: 'EADDRINUSE' })
  t.equal(connections().length, 0)
})

t.test('a port that only root may bind on loopback is in use only while a program listens there', async (t) => {
  const { server, port } = await otherProgram(t)
  imitateMac(t, port)
  await t.rejects(bindTcp({ port, protocol: 'tcp' }), { code: 'EADDRINUSE' })
  await once(server.close(), 'close')
  await t.resolves(bindTcp({ port, protocol: 'tcp' }).then((bound) => void bound.close()))
})

t.test('a program on ::1 blocks only the binds that include IPv6', { skip: !hasIPv6 && 'needs IPv6' }, async (t) => {
  const { port } = await otherProgram(t, '::1')
  imitateMac(t)
  await t.rejects(bindTcp({ port, protocol: 'tcp' }), { code: 'EADDRINUSE' })
  await t.resolves(bindTcp({ port, protocol: 'tcp', address: '0.0.0.0' }).then((bound) => void bound.close()))
})

t.test('a task gets no port that another program has on 127.0.0.1', async (t) => {
  const { port } = await otherProgram(t)
  imitateMac(t)
  // The first draw selects the taken port. Draws are scaled to the 10,000 ports from 20,000.
  const draws = [(port - 20_000 + 0.5) / 10_000]
  const ports = new TaskPorts('mac', () => draws.pop() ?? Math.random(), systemClock)
  t.not(await ports.free('any'), port)
  const task = aTask('web', 'running', 'process')
  const fixed = { ...task, spec: { ...task.spec, ports: [{ published: port, protocol: 'tcp', mode: 'host' }] } } as const
  await t.rejects(ports.choose(fixed), { code: 'ERR_SKEIN_PORT_IN_USE', message: /in use by another process/ })
})

t.test("a peer, its HTTP servers, Docker's API and the lab report such a port as taken", async (t) => {
  const { port } = await otherProgram(t)
  const pem = selfSigned('IP:127.0.0.1')
  imitateMac(t)
  const [listen, taken] = [`0.0.0.0:${port}`, { code: 'ERR_SKEIN_PORT_IN_USE' }]
  await t.rejects(startPeer(t, { listen, advertise: `127.0.0.1:${port}` }), taken)
  await t.rejects(
    serveHttp('metrics', listen, async () => undefined),
    taken,
  )
  await t.rejects(
    listenOnPort(listen, { cert: pem, key: pem, ca: pem }, () => undefined),
    taken,
  )
  await t.rejects(serveLab({ html: '', policy: '' }, '0.0.0.0', port), { code: 'EADDRINUSE' })
})

t.test("a socket that is inherited from the previous proxy is not mistaken for another program's", async (t) => {
  const { server, port } = await otherProgram(t)
  imitateMac(t)
  const bound = await bindTcp({ port, protocol: 'tcp' }, handleOf(server))
  t.equal((bound.address() as AddressInfo).port, port)
  bound.close()
})

t.test('there is no extra bind on Linux, for one address, or for port 0', async (t) => {
  const port = await freePort()
  const binds = t.capture(Server.prototype, 'listen', Server.prototype.listen)
  const platform = { value: 'linux' }
  t.intercept(process, 'platform', { get: () => platform.value })
  const bindOnce = async (claim: { port: number; address?: string }) =>
    once((await bindTcp({ ...claim, protocol: 'tcp' })).close(), 'close')
  await bindOnce({ port })
  platform.value = 'darwin'
  await bindOnce({ port, address: '127.0.0.1' })
  await bindOnce({ port: 0 })
  t.equal(binds().length, 3)
})

t.test('a peer without privileges is told which flag moves the ports of routes', async (t) => {
  const errorFor = (port: number) => describeBindError({ port, protocol: 'tcp' }, 'n1', { code: 'EACCES' })
  t.match(errorFor(80), /skein up --http-port 8080/)
  t.match(errorFor(443), /skein up --https-port 8443/)
  t.notMatch(errorFor(25), /skein up/)
})

/**
 * Tests connection draining: which open connections delay a task's stop signal, and which are closed early. A drain lasts up to
 * `drainMs`, by default 30 s. If no other task serves and `drainMs` is not set, it waits only for requests and active transfers:
 * WebSockets and event streams are closed, and idle TCP connections are not waited for.
 *
 * Tasks run on the node `near`, and are also reached through the proxy of `far`. The cases check the order of events: a drain
 * that ran to its time limit would also cut the open request, which has the same limit.
 */
import { once } from 'node:events'
import { type Agent, type IncomingMessage, request } from 'node:http'
import { connect, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createPeer, type ServiceSpec } from '../../../../lib/index.js'
import { eventually } from '../../../support/engine.js'
import { freePort } from '../../../support/ports.js'
import { converged, deploy } from '../../../support/reach.js'
import { selfSigned } from '../../../support/self-signed.js'
import { get } from '../../../support/web.js'

if (process.platform !== 'linux') {
  t.plan(0, 'needs loopback addresses other than 127.0.0.1')
  process.exit()
}
t.setTimeout(600_000)

/** SIGTERM kills it at once. */
const server = `
require('http').createServer((request, response) => {
  if (request.url === '/events') return response.setHeader('Content-Type', 'text/event-stream; charset=utf-8').flushHeaders()
  response.flushHeaders()
  if (request.url === '/upload') request.resume().on('end', () => response.end('stored'))
  else request.pipe(response)
}).on('upgrade', (request, socket) => {
  socket.on('error', () => {}).write('HTTP/1.1 101 OK\\r\\nConnection: upgrade\\r\\nUpgrade: echo\\r\\n\\r\\n')
  socket.pipe(socket)
}).listen(process.env.PORT, '127.0.0.1')`

const [near, far] = ['127.0.30.1', '127.0.30.2']
const shared = { httpPort: await freePort(), httpsPort: await freePort(), logger: silentLogger }
const a = await createPeer({ ...shared, name: 'a', listen: `${near}:0` })
const b = await createPeer({ ...shared, name: 'b', listen: `${far}:0`, join: await a.invite('worker') })
t.teardown(async () => {
  for (const peer of [b, a]) await peer.stop({ timeoutMs: 0 })
})

/** Far below the 30 s of a drain that waits, and far above what a drain without waiting takes. */
const promptMs = 20_000
type EntryPoint = { readonly host: string; readonly port?: number; readonly agent?: Agent; readonly name: string }

/**
 * Deploys a service, and returns the ways to reach it: its HTTP route on either node, an app's http.Agent, and its published TCP
 * port.
 */
async function serve(name: string, more: Partial<ServiceSpec> = {}) {
  const published = await freePort()
  const task = { command: [process.execPath, '-e', server] }
  const placement = { constraints: [`node.id == ${a.id}`] }
  const update = { order: 'stop-first', monitorMs: 0 } as const
  await deploy(a, { name, task, placement, update, routes: [{ host: name }], ports: [{ published }], ...more })
  for (const node of [near, far])
    for (const port of [shared.httpPort, published])
      await eventually(`${name} answers`, () =>
        get(node, `http://${name}:${port}/`).then(
          ({ status }) => status === 200,
          () => false,
        ),
      )
  const by = (host: string): EntryPoint => ({ host, port: shared.httpPort, name })
  const app: EntryPoint = { host: name, agent: b.endpoints.agent(), name }
  return { near: by(near), far: by(far), app, tcp: (host: string): EntryPoint => ({ host, port: published, name }) }
}

function send({ name, ...way }: EntryPoint, method: string, path: string, headers = {}) {
  const sent = request({ agent: false, ...way, method, path, headers: { host: name, ...headers } }).on('error', () => undefined)
  sent.flushHeaders()
  return sent
}

async function upgrade(way: EntryPoint): Promise<Socket> {
  const [, socket] = await once(send(way, 'GET', '/', { connection: 'upgrade', upgrade: 'echo' }).end(), 'upgrade')
  return (socket as Socket).on('error', () => undefined).resume()
}

async function subscribe(way: EntryPoint): Promise<Socket> {
  const [response] = await once(send(way, 'GET', '/events').end(), 'response')
  return (response as IncomingMessage).resume().socket
}

/** Starts a request. Returns a function that finishes it and resolves to the response body. */
async function beginRequest(way: EntryPoint): Promise<() => Promise<string>> {
  const sent = send(way, 'POST', '/')
  const [response] = await once(sent, 'response')
  const reply = text(response).catch(String)
  return () => sent.end('done') && reply
}

const closed = (sockets: readonly Socket[]) =>
  eventually('the connections close', () => sockets.every((each) => each.closed), promptMs)

async function echoes(socket: Socket): Promise<boolean> {
  socket.write('ping')
  return socket.writable && (await Promise.race([once(socket, 'data').then(() => true), once(socket, 'close').then(() => false)]))
}

t.test('when the only task stops, streams are closed, requests finish, and idle connections cause no delay', async (t) => {
  const ways = await serve('alone')
  const http = [ways.near, ways.far, ways.app]
  const streams = await Promise.all([...http.map(upgrade), ...http.map(subscribe)])
  const silent = await Promise.all([near, far].map((node) => upgrade(ways.tcp(node))))
  const requests = await Promise.all(http.map(beginRequest))
  await a.services.restart('alone')
  await closed(streams)
  t.ok(
    silent.every((socket) => !socket.closed),
    'the task has had no signal',
  )
  for (const finish of requests) t.equal(await finish(), 'done')
  await closed(silent)
  await converged(a, 'alone')
})

t.test('an active transfer on a TCP port may finish, even when its service is removed', async (t) => {
  const ways = await serve('busy')
  const stream = await upgrade(ways.far)
  const upload = send(ways.tcp(far), 'POST', '/upload')
  const beat = setInterval(() => upload.write('.'), 50)
  t.teardown(() => clearInterval(beat))
  const [response] = await once(upload, 'response')
  await a.services.remove('busy')
  await closed([stream])
  clearInterval(beat)
  upload.end()
  t.equal(await text(response), 'stored')
})

t.test('a busy connection pool delays the stop of the only task just briefly', async (t) => {
  const ways = await serve('pooled')
  const pool = await Promise.all([near, far].map((node) => upgrade(ways.tcp(node))))
  const beat = setInterval(() => pool.map((socket) => socket.write('.')), 50)
  t.teardown(() => clearInterval(beat))
  await a.services.restart('pooled')
  await t.resolves(closed(pool))
  await converged(a, 'pooled')
})

t.test('idle connections stay open during a drain if another task serves, or if the service sets drainMs', async (t) => {
  const [pair, own, marker] = await Promise.all([serve('pair', { mode: { replicas: 2 } }), serve('own'), serve('marker')])
  const updated = await a.services.update('own', (spec) => ({ ...spec, drainMs: 300_000 }))
  t.equal(updated.specVersion, 1, 'no task is replaced')
  // The balancer gives the second connection to the other task.
  const idle = [await upgrade(pair.near), await upgrade(pair.near), await upgrade(own.far), await upgrade(own.tcp(far))]
  for (const name of ['pair', 'own']) await a.services.restart(name)
  // This drain starts later, and lasts until its new connection counts as idle. The older connections must outlast it.
  const later = await upgrade(marker.tcp(far))
  await a.services.restart('marker')
  await closed([later])
  for (const socket of idle) t.ok(await echoes(socket))
  for (const socket of idle) socket.destroy()
  for (const name of ['pair', 'own']) await converged(a, name)
})

t.test('a short drain time also ends an open request', async (t) => {
  const ways = await serve('short', { drainMs: 100 })
  const [response] = await once(send(ways.far, 'POST', '/'), 'response')
  await a.services.restart('short')
  await closed([(response as IncomingMessage).resume().socket])
  t.equal((response as IncomingMessage).complete, false)
})

t.test('a stopping peer finishes open requests, and waits for no idle client', async (t) => {
  await a.secrets.create({ name: 'pem', data: selfSigned('DNS:safe.test') })
  const ways = await serve('last', { routes: [{ host: 'last' }, { host: 'safe.test', tls: { secret: 'pem' } }] })
  const local = await serve('local', { mode: 'global', placement: {} })
  const streams = [await upgrade(ways.far), await subscribe(ways.far), await upgrade(local.far), await upgrade(local.far)]
  const mute = [shared.httpPort, shared.httpsPort].map((port) =>
    connect(port, far)
      .on('error', () => undefined)
      .resume(),
  )
  const silent = await upgrade(ways.tcp(far))
  const finish = await beginRequest(ways.far)
  const stopped = b.stop()
  await closed(streams)
  t.equal(await finish(), 'done')
  await closed([silent, ...mute])
  await stopped
})

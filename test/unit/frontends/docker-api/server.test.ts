/**
 * Tests the HTTP server behind skein's Docker Engine API, with stub routes and no cluster: its Unix socket, mutual TLS, body
 * limits, streams and upgraded connections. `api.request` returns a parsed response, and `api.open` the raw stream.
 */
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import type { Server } from 'node:http'
import { get } from 'node:https'
import { connect } from 'node:net'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setImmediate as nextTick } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { bodyBytesMax } from '../../../../lib/frontends/docker-api/http/body.js'
import { serveRequests } from '../../../../lib/frontends/docker-api/http/exchange.js'
import { listenOnPort, listenOnSocket } from '../../../../lib/frontends/docker-api/http/listen.js'
import { type ApiRoute, type DockerApiDeps, hijack, json, route, stream } from '../../../../lib/frontends/docker-api/route.js'
import { SharedReads } from '../../../../lib/frontends/docker-api/shared-reads.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { Engine } from '../../../../lib/runtime/drivers/docker/engine.js'
import { findEngineSocket } from '../../../../lib/runtime/drivers/docker/socket.js'
import { freshDir } from '../../../support/cluster.js'
import { selfSigned } from '../../../support/self-signed.js'
import { apiAt } from './support.js'

const deps = { logger: silentLogger, rights: async () => ({ isConfined: false, seesValues: true }) } as DockerApiDeps
const echo = route('POST /echo', async ({ body }) => json(await body((value) => value)))
const serving =
  (...routes: ApiRoute[]) =>
  (server: Server) =>
    serveRequests(server, deps, [echo, ...routes])

async function start(t: Test, ...routes: ApiRoute[]) {
  const path = join(freshDir(t), 'docker.sock')
  const listener = await listenOnSocket(path, serving(...routes))
  t.teardown(() => listener.stop())
  return { ...apiAt(t, path), stop: () => listener.stop() }
}

t.test('the socket has the mode 0660, replaces only a dead socket, and leaves nothing behind', async (t) => {
  const { path, stop } = await start(t)
  t.equal(statSync(path).mode & 0o7777, 0o660)
  await t.rejects(listenOnSocket(path, serving()), { code: 'ERR_SKEIN_PORT_IN_USE' })
  await stop()
  t.strictSame(readdirSync(dirname(path)), [])

  const killed = `require('net').createServer().listen(process.argv[1], () => process.kill(process.pid, 'SIGKILL'))`
  spawnSync(process.execPath, ['-e', killed, path])
  t.ok(existsSync(path))
  const second = await listenOnSocket(path, serving())
  t.equal(await text(await apiAt(t, path).open('POST /echo', [1])), '[1]\n')
  await second.stop()

  writeFileSync(path, 'mine')
  await t.rejects(listenOnSocket(path, serving()), { message: /not a socket/ })
  t.equal(readFileSync(path, 'utf8'), 'mine')
  await t.rejects(listenOnSocket(join(dirname(path), 'no', 's'), serving()), { message: /the directory .*no does not exist/ })
  await t.rejects(listenOnSocket(path + 'x'.repeat(100), serving()), { message: /at most 10\d bytes/ })
})

t.test('skein does not mistake its own socket for a Docker engine', async (t) => {
  const { path, host } = await start(t)
  const other = join(freshDir(t), 'engine.sock')
  t.equal(findEngineSocket({ DOCKER_HOST: `unix://${other}` }), other)
  t.equal(findEngineSocket({ DOCKER_HOST: host }), findEngineSocket({}))
  t.equal(findEngineSocket({ XDG_RUNTIME_DIR: dirname(path) }), findEngineSocket({}))
  const rejection = { code: 'ERR_SKEIN_UNREACHABLE', message: /socket of `skein docker-socket`, not of a Docker engine/ }
  await t.rejects(new Engine(path).greet(60_000), rejection)
  await t.rejects(new Engine(path).call('POST', '/echo'), rejection)
})

t.test('TCP serves only clients with a certificate of the authority', async (t) => {
  const [own, known, stranger] = [selfSigned('IP:127.0.0.1'), selfSigned('DNS:known.test'), selfSigned('DNS:stranger.test')]
  const listener = await listenOnPort('127.0.0.1:0', { cert: own, key: own, ca: known }, serving())
  t.teardown(() => listener.stop())
  const statusWith = async (pem?: string): Promise<unknown> => {
    const request = get(listener.host.replace('tcp', 'https'), { ca: own, cert: pem, key: pem, agent: false })
    return (await once(request, 'response'))[0].resume().statusCode
  }
  t.equal(await statusWith(known), 404)
  await t.rejects(statusWith(stranger))
  await t.rejects(statusWith())
  await t.rejects(listenOnPort('127.0.0.1:0', { cert: own, key: own, ca: '' }, serving()), { code: 'ERR_SKEIN_INVALID_OPTION' })
})

t.test('an invalid body gets Docker’s error response, which does not quote the body', async (t) => {
  const api = await start(t)
  const malformed = await api.request('POST /echo', '{"Data": hunter2}')
  t.match(malformed, { status: 400, body: { message: /^invalid JSON/ } })
  t.notMatch(malformed.body.message, /hunter2/)
  t.match(await api.request('POST /echo', '{}', { 'content-type': 'text/plain' }), {
    status: 400,
    body: { message: /Content-Type/ },
  })
  const largest = `"${'x'.repeat(bodyBytesMax - 2)}"`
  t.equal((await text(await api.open('POST /echo', largest))).length, bodyBytesMax + 1)
  for (const headers of [{}, { 'transfer-encoding': 'chunked' }])
    t.equal((await api.request('POST /echo', `${largest} `, { connection: 'keep-alive', ...headers })).status, 413)
})

t.test('a stream applies backpressure, and ends when the client disconnects', async (t) => {
  const [chunk, ended] = [Buffer.alloc(64 * 1024), Promise.withResolvers<void>()]
  let pulled = 0
  async function* endless() {
    try {
      for (; ; pulled++) yield chunk
    } finally {
      ended.resolve()
    }
  }
  const api = await start(
    t,
    route('GET /endless', async () => stream('text/plain', endless())),
  )
  const response = await api.open('GET /endless')
  for (let tick = 0; tick < 500; tick++) await nextTick()
  t.ok(pulled > 0 && pulled < 50, `${pulled} chunks were pulled`)
  response.destroy()
  await ended.promise
})

t.test('an upgraded connection has its body read, and stays open for output after the input has ended', async (t) => {
  const shout = route('POST /shout', async ({ body }) => {
    const first = await body(String)
    return hijack('raw', async (input, output) => {
      const rest = await text(input.iterator({ destroyOnReturn: false }))
      await nextTick()
      output.write(`${first}${rest}`.toUpperCase())
    })
  })
  const api = await start(t, shout)
  const upgraded = async (path: string, [first, ...later]: readonly string[]): Promise<string> => {
    const headers = 'Host: docker\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Type: application/json\r\nContent-Length: 3'
    const socket = connect({ path: api.path, allowHalfOpen: true })
    const response = text(socket.iterator({ destroyOnReturn: false }))
    socket.write(`POST ${path} HTTP/1.1\r\n${headers}\r\n\r\n${first}`)
    for (const part of later) {
      // By the end of another request, the server has read what came before.
      await text(await api.open('POST /shout', '"a"'))
      socket.write(part)
    }
    socket.end()
    return await response
  }
  for (const parts of [['"a"bc'], ['', '"a"bc'], ['"', 'a"', 'bc']]) {
    t.match(await upgraded('/shout', parts), /^HTTP\/1.1 101 UPGRADED\r\n.*\r\n\r\nABC$/s)
    t.match(await upgraded('/other', parts), /^HTTP\/1.1 404 .*page not found/s)
  }
  t.equal(await text(await api.open('POST /shout', '"a"')), 'A')
})

t.test('requests share a read, but never one that began before them', async (t) => {
  const clock = new ManualClock()
  const reads = new SharedReads(clock, new AbortController().signal)
  let calls = 0
  const request = () => reads.get('key', async () => ++calls)
  const responses = Promise.all([request(), request(), request()])
  clock.advance(1_000)
  // The first request starts read 1. The other two arrive while it runs, so they wait and share read 2.
  t.strictSame(await responses, [1, 2, 2])
})

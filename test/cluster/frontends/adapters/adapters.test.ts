// Tests skein's session stores, rate limit store and socket.io adapter with the real npm packages, on three peers. The imported
// `test…` functions start HTTP or socket.io servers on those peers, and check that what one stores or emits is seen by the
// others.
//
// `socketServer` starts a socket.io server with a connected client: `names()` lists the clients of all servers, `counts(n)` waits
// until n servers are known, and `notes` holds the events that its client received. `collectAcks` has the clients reply with
// their names, and `who` the other servers. A server that sends nothing for `silenceMs` is considered gone.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { Server } from 'socket.io'
import t from 'tap'
import { rateLimitStore } from '../../../../lib/frontends/adapters/express-rate-limit.js'
import { sessionStore } from '../../../../lib/frontends/adapters/express-session.js'
import { createAdapter } from '../../../../lib/frontends/adapters/socket-io/index.js'
import type { Peer, Topics } from '../../../../lib/index.js'
import { eventually, startPeer } from '../../../support/cluster.js'
import { testTimeoutMs } from '../../../support/eventually.js'
import { testHeldResponses } from './held-responses.js'
import { limitedApp, testOtherUses, testRateLimit } from './rate-limit.js'
import { handlerOf, sessionApps, testSessionIds, testSessions, visit } from './sessions.js'
import { collectAcks, socketServer, testSocketIo } from './socket-io.js'
import { serve, warnings } from './support.js'

t.setTimeout(240_000)
const manager = await startPeer(t, { name: 'm', listen: '127.0.0.1:0' })
const worker = async (name: string) => await startPeer(t, { name, join: await manager.invite('worker') })
const members = [manager, await worker('a'), await worker('b')] as const
const slow = { timeout: 2 * testTimeoutMs }

for (const [at, [name, start]] of Object.entries(sessionApps).entries())
  await t.test(`${name} shares, renews and ends sessions`, slow, (t) => testSessions(t, members, start, `sessions-${at}/`))
await t.test('express-session sends no response before its write has committed', slow, (t) => testHeldResponses(t, members))
await t.test('any text is a session id, and stores do not see each other', slow, (t) => testSessionIds(t, members))
await t.test('express-rate-limit counts across processes', slow, (t) => testRateLimit(t, members))
await t.test('a shared store, a low limitMax and express-slow-down keep their limits', slow, (t) => testOtherUses(t, members))
await t.test('socket.io servers act as one', slow, (t) => testSocketIo(t, members))

await t.test('connection state recovery warns', slow, async (t) => {
  const io = new Server((await serve(t)).server, { adapter: createAdapter(manager), connectionStateRecovery: {} })
  t.teardown(() => io.close())
  t.match(await eventually('a warning', async () => warnings[0]), /connectionStateRecovery is not supported/)
})

await t.test('wrong arguments are refused by name', async (t) => {
  const code = 'ERR_SKEIN_INVALID_OPTION'
  t.throws(() => sessionStore(Promise.resolve(manager) as unknown as Peer), { code, message: /await it first/ })
  t.throws(() => sessionStore(manager, { ttl: 5 } as object), { code, message: /ttl/ })
  t.throws(() => sessionStore(manager, { ttlMs: 0 }), { code, message: /ttlMs/ })
  t.throws(() => rateLimitStore(manager, { prefix: '' }), { code, message: /prefix/ })
  t.throws(() => createAdapter(manager, { deadlineMs: 0.5 }), { code, message: /deadlineMs/ })
  await t.rejects(async () => await rateLimitStore(manager).increment('a'), { message: /pass it to rateLimit/ })
})

await t.test('socket.io stops waiting for a server whose peer is gone', slow, async (t) => {
  const [doomed, options] = [await worker('doomed'), { prefix: 'dying/', silenceMs: 1_000 }]
  const [a] = await Promise.all([socketServer(t, members[1], 'a', options), socketServer(t, doomed, 'b', options)])
  await eventually('both are listed', async () => (await a.names()).length === 2)
  await doomed.stop()
  t.strictSame(await a.names(), ['a'])
  t.strictSame(await collectAcks(a.io), ['a'])
})

await t.test('socket.io requests that outlast an outage include the servers that timed out during it', slow, async (t) => {
  let outage = Promise.resolve()
  const topics: Topics = {
    subscribe: (topic, o) => manager.subscribe(topic, o),
    broadcast: (...message) => outage.then(() => manager.broadcast(...message)),
  }
  const options = { prefix: 'outage/', silenceMs: 2_000, deadlineMs: testTimeoutMs }
  const [a] = await Promise.all([socketServer(t, topics, 'a', options), socketServer(t, topics, 'b', options)])
  await a.counts(2)
  const ended = Promise.withResolvers<void>()
  outage = ended.promise
  const early = [a.names(), a.io.serverSideEmitWithAck('who')].map((each) => each.catch(() => 'failed'))
  await a.counts(1)
  const responses = Promise.all([a.names(), collectAcks(a.io), a.io.serverSideEmitWithAck('who')])
  t.strictSame(await collectAcks(a.io.local), ['a'])
  ended.resolve()
  t.strictSame(await responses, [['a', 'b'], ['a', 'b'], ['b']])
  for (const response of await Promise.all(early))
    t.match(String(response), /^failed$|b$/, 'a request from before the timeout fails or includes every server')
})

await t.test('a new socket.io server sends its server-side events unchanged and in order before it closes', slow, async (t) => {
  const options = { prefix: 'early/' }
  const { io, names } = await socketServer(t, manager, 'a', options)
  await names()
  const received: unknown[] = []
  io.on('count', ({ n }: { n: number }) => received.push(n))
  const emitter = new Server((await serve(t)).server, { adapter: createAdapter(manager, options) })
  const event = { n: 0 }
  for (; event.n < 3; event.n++) emitter.serverSideEmit('count', event, ...(event.n === 1 ? [() => {}] : []))
  await emitter.close()
  await eventually('all events', async () => received.length === 3)
  t.strictSame(received, [0, 1, 2])
})

await t.test('without a quorum', slow, async (t) => {
  const [, peer] = members
  const deadlineMs = 200
  const sessions = []
  // `/as-ada` logs in as the user ada.
  for (const start of Object.values(sessionApps)) {
    const { cookie } = await visit(`${await start(t, peer, {}, handlerOf())}/as-ada`)
    sessions.push({ cookie, url: await start(t, peer, { deadlineMs }, handlerOf()) })
  }
  const logger = { warn() {}, error() {} }
  // On a store error, the first limiter fails closed and the second fails open.
  const closed = await limitedApp(t, peer, {}, { deadlineMs })
  const open = await limitedApp(t, peer, { passOnStoreError: true, logger }, { deadlineMs })
  const a = await socketServer(t, peer, 'a', { prefix: 'alone/', deadlineMs })
  await manager.stop()

  const responses = await Promise.all(sessions.map(({ url, cookie }) => visit(url, cookie)))
  t.match(responses, Array(3).fill({ status: 500, cookie: undefined }), 'a request with a session fails, and keeps its cookie')
  for (const { url } of sessions) t.match(await visit(url), { status: 200, text: 'nobody' })
  t.strictSame(await Promise.all([closed.status(), open.status()]), [500, 200], 'a limiter fails, or passes if it is told to')
  await t.resolves(async () => await open.store.decrement('client'), 'a failed decrement cannot end the process')

  a.io.emit('note', 'local')
  await eventually('the own client has the message, and the loss is reported', async () => a.notes[0] && a.errors[0])
  await Promise.all([
    t.rejects(a.io.fetchSockets(), { name: 'SkeinError' }),
    t.rejects(a.io.serverSideEmitWithAck('who'), { name: 'SkeinError' }),
    t.rejects(a.io.timeout(2 * deadlineMs).emitWithAck('ask'), /timed out/),
  ])
  t.equal((await a.io.local.fetchSockets()).length, 1)
})

t.test('a script emits to socket.io clients and exits, whether or not it closes its server', async (t) => {
  const peer = await startPeer(t, {})
  const { notes } = await socketServer(t, peer, 'a')
  const script = fileURLToPath(new URL('emitter-process.js', import.meta.url))
  for (const ending of ['close', 'stop'])
    await promisify(execFile)(process.execPath, [script, await peer.invite('worker'), ending], { timeout: 60_000 })
  await eventually('both events', async () => notes.length === 2)
  t.strictSame(notes, ['close', 'stop'])
})

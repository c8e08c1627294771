// Tests outgoing requests against servers on loopback. One of them plays the proxy, so no name is ever looked up.
import { once } from 'node:events'
import type { LookupFunction, Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { sendOutgoing } from '../../../lib/base/net/outgoing-request.js'
import { releaseVersion } from '../../../lib/base/version.js'
import { freePort } from '../../support/ports.js'
import { serve } from '../frontends/adapters/support.js'

const get = { method: 'GET', stallMs: 60_000 }
for (const name of ['http_proxy', 'https_proxy', 'no_proxy'])
  for (const each of [name, name.toUpperCase()]) delete process.env[each]

await t.test('the failures of several addresses have a message and a code', async (t) => {
  const addresses = ['127.0.0.1', '127.0.0.2'].map((address) => ({ address, family: 4 }))
  const lookup: LookupFunction = (_host, _options, done) => setImmediate(done, null, addresses)
  const url = new URL(`http://two.test:${await freePort()}`)
  await t.rejects(sendOutgoing(url, { ...get, lookup }), { code: 'ECONNREFUSED', message: /127\.0\.0\.1.*127\.0\.0\.2/ })
})

await t.test('a stall or an abort also ends the reading of a response', async (t) => {
  const { url } = await serve(t, (_request, response) => void response.write('begun'))
  await t.rejects(sendOutgoing(new URL(url), { ...get, stallMs: 100 }).then(text), { code: 'ETIMEDOUT' })
  const stop = new AbortController()
  const response = await sendOutgoing(new URL(url), { ...get, signal: stop.signal })
  stop.abort(new Error('given up'))
  await t.rejects(text(response), { message: 'given up' })
})

await t.test('requests name skein, and go through the proxy unless they are for loopback', async (t) => {
  const { url, server } = await serve(t, ({ url, headers }, response) => response.end(`${url} ${headers['user-agent']}`))
  Object.assign(process.env, { HTTP_PROXY: url, HTTPS_PROXY: url.replace('//', '//ada:secret@') })
  t.equal(await text(await sendOutgoing(new URL('http://bucket.test/a'), get)), `http://bucket.test/a skein/${releaseVersion}`)
  t.equal(await text(await sendOutgoing(new URL(`${url}/a`), get)), `/a skein/${releaseVersion}`)

  const stop = new AbortController()
  const tunnelled = sendOutgoing(new URL('https://bucket.test/a'), { ...get, signal: stop.signal })
  const [request, socket] = await once(server, 'connect')
  t.same([request.url, request.headers['proxy-authorization']], ['bucket.test:443', `Basic ${btoa('ada:secret')}`])
  stop.abort(new Error('given up'))
  await t.rejects(tunnelled, { message: 'given up' }, 'an abort does not wait for a tunnel that the proxy never opens')
  await once(socket.resume(), 'end')
  socket.destroy()

  const stalled = t.rejects(sendOutgoing(new URL('https://bucket.test/a'), { ...get, stallMs: 1_000 }), { code: 'ETIMEDOUT' })
  const [, silent] = await once(server, 'connect')
  silent.on('error', () => undefined).write('HTTP/1.1 200 OK\r\n\r\n')
  await Promise.all([stalled, once(silent.resume(), 'end')])
  silent.destroy()

  server.on('connect', (_request, refused: Socket) => refused.on('error', () => undefined).end('HTTP/1.1 407 Who\r\n\r\n'))
  const { code, message } = await sendOutgoing(new URL('https://bucket.test/a'), get).catch((error) => error)
  t.same([code, /407/.test(message), /secret/.test(message)], ['ERR_PROXY_TUNNEL', true, false])
})

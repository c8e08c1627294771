// A collaborative editor. Each document lives on one instance, and the others forward its requests and WebSockets there.
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer, STATUS_CODES } from 'node:http'
import { finished } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { createProxyServer } from 'httpxy'
import { createPeer } from 'skein'
import { WebSocketServer } from 'ws'
import { documentBytesMax, openDocument } from './document.mjs'
import { createOwners } from './owners.mjs'

const { SKEIN_JOIN: join, SKEIN_LISTEN: listen, SKEIN_DIR: dir, HOST = '127.0.0.1', PORT = '8080' } = process.env
if (!join) throw new Error('Set SKEIN_JOIN, as README.md shows')
const [page, script] = await Promise.all(['index.html', 'dist/editor.js'].map((file) => readFile(new URL(file, import.meta.url))))
const peer = await createPeer({ join, listen, dir, expect: 3 })
const owners = createOwners(peer, {
  prefix: 'owners/',
  address: `http://${HOST}:${PORT}`,
  open: (name, lock) => openDocument(peer.kv, name, lock),
  onError: (error) => console.error(error.message),
})
const proxy = createProxyServer({ headers: { 'x-room-forwarded': '1' }, proxyTimeout: 20_000 })
// httpxy leaves its connection to the owner open when the browser's socket is destroyed, which keeps this process from exiting.
proxy.on('proxyReqWs', (outgoing, _request, socket) => {
  outgoing.on('upgrade', (_response, upstream) => finished(socket, () => upstream.destroy()))
})
// Node would hold the headers back until the first byte of the body, which an event stream may send much later.
proxy.on('proxyRes', (_incoming, _request, response) => setImmediate(() => response.writableEnded || response.flushHeaders()))
const webSockets = new WebSocketServer({ noServer: true, maxPayload: documentBytesMax })

/** Resolves with the local `room`, the owner's `address`, or an error `status`. */
async function route({ url, headers }) {
  const name = /^\/documents\/([\w-]{1,100})(\?|$)/.exec(url)?.[1]
  if (!name) return { status: 404 }
  const found = await owners.find(name).catch((error) => {
    console.error(error.message)
    return { status: 503 }
  })
  // Addresses can be stale, so a second hop could become a loop.
  return found.address && headers['x-room-forwarded'] ? { status: 421 } : found
}

const server = createServer(async (request, response) => {
  const send = (type, body) => response.writeHead(200, { 'content-type': `${type}; charset=utf-8` }).end(body)
  const fail = (status) => (response.headersSent ? response.destroy() : response.writeHead(status).end())
  if (!peer.ready()) response.setHeader('connection', 'close')
  if (request.url === '/ready') return response.writeHead(peer.ready() ? 200 : 503).end()
  if (request.url === '/editor.js') return send('text/javascript', script)
  if (/^\/[\w-]{0,100}(\?|$)/.test(request.url)) return send('text/html', page)
  const { room, address, status } = await route(request)
  if (room) send('text/plain', room.text())
  else if (address) await proxy.web(request, response, { target: address }).catch(() => fail(503))
  else fail(status)
})

const upgraded = new Set()
server.on('upgrade', async (request, socket, head) => {
  upgraded.add(socket.once('close', () => upgraded.delete(socket)))
  const fail = (status) =>
    socket.bytesWritten > 0 ? socket.destroy() : socket.end(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n\r\n`)
  const limitIdleTime = () => socket.setTimeout(40_000, () => socket.destroy()) // browsers send a heartbeat every 15 s
  socket.on('error', () => socket.destroy())
  const { room, address, status } = await route(request)
  if (room) webSockets.handleUpgrade(request, socket, head, (webSocket) => room.connect(webSocket))
  else if (address) proxy.ws(request, socket, { target: address }, head).catch(() => fail(503))
  else fail(status)
  limitIdleTime()
})

server.listen(Number(PORT), HOST)

// Meanwhile `owners` saves and closes this instance's documents.
peer.onStop(async () => {
  await sleep(1000) // requests are still forwarded, until the balancer has noticed
  const closed = new Promise((resolve) => server.close(resolve))
  for (const socket of upgraded) socket.destroy() // their browsers reconnect to another instance
  setTimeout(() => server.closeAllConnections(), 5000).unref() // requests may finish, but an event stream never does
  await closed
})

const failure = await Promise.race([peer.ended, once(process, 'SIGTERM'), once(process, 'SIGINT')])
await peer.stop()
if (failure instanceof Error) throw failure

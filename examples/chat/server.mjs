// WebSocket chat rooms over several processes. Each room is a topic, so it does not matter which process a visitor reaches.
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { createPeer } from 'skein'
import { WebSocketServer } from 'ws'

const { SKEIN_JOIN: join, SKEIN_LISTEN: listen, SKEIN_DIR: dir, PORT = '8080' } = process.env
const peer = await createPeer({ join, listen, dir, expect: 3 })
const page = await readFile(new URL('index.html', import.meta.url))

async function visit(socket, room) {
  const topic = `chat${room}`
  const send = (message) => new Promise((resolve) => socket.send(JSON.stringify(message), resolve))
  const left = new AbortController()
  socket.on('close', () => left.abort()).on('error', () => socket.terminate())
  const messages = peer.subscribe(topic, { signal: left.signal, onGap: () => send({ notice: 'Some messages may be missing.' }) })
  socket.on('message', (text) =>
    peer.broadcast(topic, { text: String(text) }).catch(() => send({ notice: 'Your message may be lost.' })),
  )
  await messages.ready
  await send({ notice: `You are in ${room}.` })
  // Waiting for each send keeps a slow visitor's backlog within the subscription's limit.
  for await (const message of messages) await send(message)
}

const server = createServer((request, response) => {
  if (request.url !== '/servers') return response.writeHead(200, { 'content-type': 'text/html' }).end(page)
  const servers = peer.endpoints.list({ service: 'chat' }).map(({ host, ports }) => `${host}:${ports[0]}`)
  response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(servers))
})
new WebSocketServer({ server, maxPayload: 4096 }).on('connection', (socket, request) =>
  visit(socket, request.url).then(
    () => socket.close(1001),
    () => socket.close(1011),
  ),
)
server.listen(Number(PORT), '127.0.0.1', () => peer.announce('chat', { http: `127.0.0.1:${server.address().port}` }))

for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => void peer.stop())
if (await peer.ended) process.exitCode = 1
server.close()

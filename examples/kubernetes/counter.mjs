// Every pod runs this server. The pods found one cluster, and share a counter.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createPeer } from 'skein'

const { SKEIN_TOKEN, SKEIN_PEERS, SKEIN_DIR } = process.env

// Process 1 ignores a signal that has no listener. This listener ends a start that still waits for other pods.
const starting = new AbortController()
const abandon = () => starting.abort()
process.once('SIGTERM', abandon)

const peer = await createPeer({
  join: `skein://${SKEIN_TOKEN}@${SKEIN_PEERS}`,
  expect: 3,
  dir: SKEIN_DIR,
  listen: '0.0.0.0:7470',
  monitoring: { listen: '0.0.0.0:9323' },
  signal: starting.signal,
})
const terminated = once(process, 'SIGTERM')
process.off('SIGTERM', abandon)

const server = createServer(async (request, response) => {
  try {
    const count = request.method === 'POST' ? await peer.kv.increment('count') : Number((await peer.kv.getText('count')) ?? 0)
    response.end(`${JSON.stringify({ count, node: peer.name })}\n`)
  } catch (error) {
    response.writeHead(503).end(`${error.code}\n`)
  }
}).listen(8080)
peer.onStop(() => new Promise((resolve) => server.close(resolve))) // requests in flight still need the peer

const failure = await Promise.race([peer.ended, terminated])
await peer.stop()
if (failure instanceof Error) throw failure

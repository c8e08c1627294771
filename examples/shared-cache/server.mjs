// An HTTP cache. Writes go to the cluster; each process answers reads from a copy in its own memory.
import { createServer } from 'node:http'
import { createPeer, isSkeinError } from 'skein'

const { SKEIN_JOIN: join, SKEIN_LISTEN: listen, SKEIN_DIR: dir, PORT = '8080' } = process.env
const peer = await createPeer({ join, listen, dir, expect: 3 })
const prefix = 'cache/'
const valueBytesMax = 64 * 1024
let copy = new Map()
let isStale = false

/** Replaces the copy, and returns the version from which to watch. */
async function load() {
  const list = peer.kv.list(prefix)
  const fresh = new Map()
  for await (const { key, value } of list) fresh.set(key, value)
  copy = fresh
  return await list.version
}

async function answer(request) {
  const { pathname, searchParams } = new URL(request.url, 'http://cache')
  const key = prefix + pathname.slice(1)
  if (request.method === 'GET') return isStale ? [503] : copy.has(key) ? [200, copy.get(key)] : [404]
  if (request.method === 'DELETE') await peer.kv.delete(key)
  else if (request.method !== 'PUT') return [405]
  else if (!(Number(request.headers['content-length']) <= valueBytesMax)) return [413]
  else await peer.kv.put(key, Buffer.concat(await request.toArray()), { ttlMs: Number(searchParams.get('ttlMs') ?? 60_000) })
  return [204]
}

const since = await load()
const server = createServer(async (request, response) => {
  const [status, body] = await answer(request).catch((error) => [
    isSkeinError(error, 'ERR_SKEIN_INVALID_OPTION') ? 400 : 503,
    error.message,
  ])
  response.writeHead(status, { 'content-type': 'text/plain' }).end(body)
}).listen(Number(PORT), '127.0.0.1')
peer.onStop(() => new Promise((resolve) => server.close(resolve))) // requests in flight still need the peer
for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => void peer.stop())

// The loop ends when the peer stops.
for await (const change of peer.kv.watch(prefix, { since })) {
  if (change.type === 'set') copy.set(change.key, change.value)
  if (change.type === 'removed') copy.delete(change.key)
  if (change.type === 'resync') await load()
  isStale = change.type === 'stale'
}
server.close()
if (await peer.ended) process.exitCode = 1

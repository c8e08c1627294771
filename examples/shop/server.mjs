import { createHash, createHmac } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { hostname } from 'node:os'
import { json } from 'node:stream/consumers'
import { Redis } from 'ioredis'
import { WebSocketServer } from 'ws'
import { db } from './db.mjs'

const version = readFileSync(new URL('VERSION', import.meta.url), 'utf8').trim()
const receiptKey = readFileSync('/run/secrets/receipt_key')
const about = { version, key: createHash('sha256').update(receiptKey).digest('hex').slice(0, 8), host: hostname() }

// While Redis is away, commands fail at once instead of waiting in a queue.
const cache = new Redis({
  host: 'cache',
  enableOfflineQueue: false,
  maxRetriesPerRequest: 0,
  autoResubscribe: false,
  connectTimeout: 1000,
  socketTimeout: 3000,
  retryStrategy: () => 500,
})
const subscriber = cache.duplicate()
const logCacheError = (error) => console.error(`cache: ${error.message}`)
cache.on('error', logCacheError)
subscriber.on('error', logCacheError)

const orders = {
  backend: 'database',
  async get(id) {
    return (await db.query('select item from orders where id = $1', [id])).rows[0]?.item
  },
  async put(id, item) {
    await db.query('insert into orders (id, item) values ($1, $2) on conflict (id) do update set item = $2', [id, item])
    cache.publish('orders', JSON.stringify({ id, item })).catch(logCacheError)
    return { id, item, receipt: createHmac('sha256', receiptKey).update(`${id}/${item}`).digest('hex') }
  },
}

const carts = {
  backend: 'cache',
  get: (id) => cache.get(`cart:${id}`),
  async put(id, item) {
    await cache.set(`cart:${id}`, item)
    return { id, item }
  },
}

/** Returns the status and the body. */
async function answer(request) {
  const [path] = request.url.split('?')
  if (path === '/healthz' || path === '/api/version') return [200, about]
  const [, kind, id] = path.match(/^\/api\/(orders|carts)\/([^/]+)$/) ?? []
  if (id === undefined) return [404, { error: 'not found' }]
  const store = { orders, carts }[kind]
  try {
    if (request.method === 'GET') {
      const item = await store.get(id)
      return item ? [200, { id, item }] : [404, { error: 'not found' }]
    }
    if (request.method !== 'PUT') return [405, { error: 'use GET or PUT' }]
    const item = (await json(request).catch(() => undefined))?.item
    if (typeof item !== 'string' || item === '') return [400, { error: 'send JSON such as {"item": "Tea"}' }]
    return [201, await store.put(id, item)]
  } catch (error) {
    return [503, { error: `${store.backend}: ${error.message || error.code}` }]
  }
}

const server = createServer(async (request, response) => {
  const [status, body] = await answer(request)
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
})

// Orders pass through Redis, so that the clients of every replica see them.
const live = new WebSocketServer({ server, path: '/api/live' })
live.on('connection', (socket) => socket.on('error', (error) => console.error(`live: ${error.message}`)))
subscriber.on('ready', () => subscriber.subscribe('orders').catch(logCacheError))
subscriber.on('message', (_channel, order) => {
  for (const socket of live.clients) socket.send(order)
})
// nginx closes a WebSocket that is silent for a minute.
setInterval(() => {
  for (const socket of live.clients) socket.ping()
}, 30_000)

process.on('SIGTERM', () => {
  server.close(() => process.exit(0))
  for (const socket of live.clients) socket.close(1001)
  setTimeout(() => process.exit(0), 5000)
})

// The first requests should find Redis connected, but the app also starts without it.
await once(cache, 'ready', { signal: AbortSignal.timeout(1000) }).catch(() => console.error('starting without the cache'))
server.listen(3000, () => console.log(`shop ${version} listens on port 3000`))

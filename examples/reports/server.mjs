// Three identical processes build each user's report on that user's schedule, and share a cache of the finished reports.
import { once } from 'node:events'
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout } from 'node:timers/promises'
import { createPeer, isSkeinError } from 'skein'
import { createCache } from 'skein/cache'
import { createQueue } from 'skein/queue'

const { NAME, PORT, SKEIN_JOIN, SKEIN_LISTEN } = process.env
const peer = await createPeer({ name: NAME, dir: `.skein/${NAME}`, listen: SKEIN_LISTEN, join: SKEIN_JOIN, expect: 3 })
const cache = createCache(peer, 'reports', { ttlMs: 60_000 })
const queue = createQueue(peer, 'reports')
const page = await readFile(new URL('index.html', import.meta.url))

await mkdir('database', { recursive: true })
const database = {
  read: (user) => readFile(`database/${user}`, 'utf8').catch(() => 'No report yet.'),
  async write(user, text) {
    await writeFile(`database/${user}.${NAME}`, text)
    await rename(`database/${user}.${NAME}`, `database/${user}`)
  },
}

queue.work(async ({ id, data: { user }, progress, log, signal }) => {
  for (let percent = 0; percent <= 100; percent += 5) {
    progress(percent)
    await setTimeout(200, undefined, { signal })
  }
  await database.write(user, `Report ${id}, built by ${NAME}.`)
  await cache.delete(user) // if this fails, so does the attempt, and the retry invalidates the entry
  log(`saved the report of ${user}`)
})

const routes = {
  'GET /': (_user, _request, response) => response.writeHead(200, { 'content-type': 'text/html' }).end(page),
  async 'GET /report'(user, _request, response) {
    const report = await cache.getOrSet(user, async () => ({ text: await database.read(user), readBy: NAME }))
    response.end(JSON.stringify({ ...report, leader: peer.status().leaderName }))
  },
  async 'PUT /schedule'(user, request, response) {
    const { cron, timezone } = await json(request)
    const { nextAt } = await queue.schedule(user, { user }, { cron, timezone })
    response.end(`The next report begins at ${nextAt.toISOString()}.`)
  },
  async 'DELETE /schedule'(user, _request, response) {
    response.end((await queue.unschedule(user)) ? 'The schedule is removed.' : 'There is no schedule.')
  },
  // Events are lost during an election. After a gap, the page reads the report again.
  async 'GET /events'(user, _request, response) {
    const send = (event) => response.write(`data: ${JSON.stringify(event)}\n\n`)
    const closed = new AbortController()
    response.on('close', () => closed.abort())
    const events = queue.events({ signal: closed.signal, onGap: () => send({ type: 'gap' }) })
    await events.ready
    response.writeHead(200, { 'content-type': 'text/event-stream' })
    send({ type: 'gap' })
    for await (const event of events) if (event.id.startsWith(`${user}@`)) send(event)
    response.end()
  },
}

const server = createServer(async (request, response) => {
  const { pathname, searchParams } = new URL(request.url, 'http://app')
  const [route, user] = [routes[`${request.method} ${pathname}`], searchParams.get('user') ?? '']
  if (route === undefined) return response.writeHead(404).end()
  if (!/^[a-z]{1,32}$/.test(user)) return response.writeHead(400).end('Add ?user=NAME, with 1 to 32 small letters.')
  try {
    await route(user, request, response)
  } catch (error) {
    if (!response.headersSent) response.writeHead(isSkeinError(error, 'ERR_SKEIN_INVALID_OPTION') ? 400 : 503)
    response.end(error.message)
  }
}).listen(Number(PORT), '127.0.0.1')
peer.onStop(() => server.close().closeAllConnections())

try {
  const failed = peer.ended.then((error) => error && Promise.reject(error))
  await Promise.race([once(process, 'SIGTERM'), once(process, 'SIGINT'), failed])
} finally {
  await peer.stop()
}

// Three identical processes serve HTTP. They share sessions, a rate limit and a queue, and one of them polls the mailbox.
import { once } from 'node:events'
import { mkdir, readdir, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { promisify } from 'node:util'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import session from 'express-session'
import { createPeer } from 'skein'
import { rateLimitStore } from 'skein/express-rate-limit'
import { sessionStore } from 'skein/express-session'
import { createQueue } from 'skein/queue'

const { NAME, PORT, SKEIN_JOIN, SKEIN_LISTEN, SESSION_SECRET, MAILBOX = 'mailbox' } = process.env
if (!SESSION_SECRET) throw new Error('set SESSION_SECRET to the same random text in every process')
// In its own thread, the peer keeps its leadership and its jobs while a request blocks the event loop.
const peer = await createPeer({
  name: NAME,
  dir: `.skein/${NAME}`,
  listen: SKEIN_LISTEN,
  join: SKEIN_JOIN,
  expect: 3,
  thread: true,
})

peer.onLeader(async ({ signal, fence }) => {
  for (const folder of ['new', 'cur']) await mkdir(join(MAILBOX, folder), { recursive: true })
  console.log(`${NAME} polls the mail with fence ${fence}`)
  while (!signal.aborted) {
    for (const mail of await readdir(join(MAILBOX, 'new'))) {
      signal.throwIfAborted()
      await rename(join(MAILBOX, 'new', mail), join(MAILBOX, 'cur', mail))
      console.log(`${NAME} handled ${mail}`)
    }
    await setTimeout(500, undefined, { signal })
  }
})

// A job can run twice if its process dies. The counter commits with the job, so it counts each greeting once.
const greetings = createQueue(peer, 'greetings')
greetings.work(({ data, commit }) => {
  console.log(`${NAME} greets ${data.user}`)
  commit([], [{ key: `greeted/${data.user}`, increment: 1 }])
})

const app = express()
const cookie = { maxAge: 3_600_000, sameSite: 'lax' }
app.use(session({ store: sessionStore(peer), secret: SESSION_SECRET, resave: false, saveUninitialized: false, cookie }))
app.get('/', (_request, response) => response.json({ name: peer.name, leader: peer.status().leaderName ?? null }))

// Three logins a minute for each address, in all processes together. A real app checks a password here.
const logins = rateLimit({ windowMs: 60_000, limit: 3, store: rateLimitStore(peer) })
app.post('/login/:user', logins, async (request, response) => {
  const { user } = request.params
  if (!/^\w{1,32}$/.test(user)) return response.status(400).json({ error: 'a name has 1 to 32 letters, digits or _' })
  await promisify((done) => request.session.regenerate(done))()
  request.session.user = user
  await promisify((done) => request.session.save(done))() // before the answer, so that a failed save is reported
  await greetings.add({ user })
  response.json({ user })
})

app.get('/me', async (request, response) => {
  const { user } = request.session
  if (user === undefined) return response.status(401).json({ error: 'log in first' })
  response.json({ user, greeted: Number((await peer.kv.getText(`greeted/${user}`)) ?? 0) })
})

const server = app.listen(Number(PORT), '127.0.0.1')
peer.onStop(() => new Promise((resolve) => server.close(resolve)))

try {
  const failed = peer.ended.then((error) => error && Promise.reject(error))
  await Promise.race([once(process, 'SIGTERM'), once(process, 'SIGINT'), failed])
} finally {
  await peer.stop()
}

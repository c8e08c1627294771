/**
 * Tests that the express-session store delays a response until the session write has committed, and responds with 503 if the
 * write fails. The test blocks each key-value write: `reached` resolves when one begins, and `allowed` lets it continue.
 */
import type { ServerResponse } from 'node:http'
import express, { type Request, type Response } from 'express'
import expressSession from 'express-session'
import type { Test } from 'tap'
import { sessionStore } from '../../../../lib/frontends/adapters/express-session.js'
import type { KV } from '../../../../lib/index.js'
import { visit } from './sessions.js'
import { type Members, serve } from './support.js'

const setUser = (session: Request['session'], user: string) => Object.assign(session, { user })
/** Each changes the session, and is followed by a redirect. */
const changes: Readonly<Record<string, (request: Request, response: Response) => unknown>> = {
  '/login': ({ session }) => setUser(session, 'ada'),
  '/unawaited-save': ({ session }) => setUser(session, 'bob').save(),
  '/unawaited-destroy': ({ session }) => session.destroy(() => undefined),
  '/unset': (request) => Object.assign(request, { session: null }),
  '/write-head': ({ session }, response) => response.writeHead(302, { location: `/?${setUser(session, 'eve').user}` }),
}

export async function testHeldResponses(t: Test, [{ kv }]: Members): Promise<void> {
  let [reached, allowed, current] = [
    Promise.withResolvers<void>(),
    Promise.withResolvers<void>(),
    undefined as ServerResponse | undefined,
  ]
  let failure: Error | undefined
  const gated =
    (name: 'put' | 'delete') =>
    async (...args: unknown[]): Promise<unknown> => {
      reached.resolve()
      await allowed.promise
      if (failure !== undefined) throw failure
      return await Reflect.apply(kv[name], kv, args)
    }
  const store = sessionStore({ kv: { ...kv, put: gated('put'), delete: gated('delete') } as KV }, { prefix: 'held/' })
  const app = express().use(expressSession({ store, secret: 's', resave: false, saveUninitialized: false, unset: 'destroy' }))
  app.get('/', ({ session }, response) => void response.send((session as { user?: string }).user ?? 'nobody'))
  app.get('/stream', ({ session }, response) => {
    // Node 24 keeps the headers back until the next tick.
    response.write('begun', () => setUser(session, 'sam').save(() => response.end()))
  })
  app.get('/awaited-save', ({ session }, response) => {
    setUser(session, 'sam').save((error) => response.send(error ? 'try again' : 'saved'))
  })
  for (const [path, change] of Object.entries(changes))
    app.get(path, (request, response) => {
      change(request, response)
      if (response.headersSent) response.end()
      else response.redirect('/')
    })
  app.set('env', 'test') // Express logs no errors then
  const { url, server } = await serve(t, app)
  server.prependListener('request', (_request, response) => {
    current = response
  })

  /** Resolves with the cookie, and with whether the headers overtook the write. */
  async function redirected(path: string, cookie = '') {
    ;[reached, allowed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    let isEarly = false
    const response = fetch(url + path, { redirect: 'manual', headers: { cookie } }).finally(() => {
      isEarly = true
    })
    await reached.promise
    const held = current
    // Another request passes through the same server and client meanwhile.
    await visit(`${url}/`)
    const outcome = { isEarly, isFinished: held?.writableFinished }
    allowed.resolve()
    const { headers } = await response
    return { ...outcome, cookie: headers.get('set-cookie')?.split(';')[0] ?? cookie }
  }

  const users = {
    '/login': 'ada',
    '/unawaited-save': 'bob',
    '/unawaited-destroy': 'nobody',
    '/unset': 'nobody',
    '/write-head': 'eve',
  }
  for (const [path, user] of Object.entries(users)) {
    const { cookie, ...outcome } = await redirected(path, path === '/login' ? '' : (await redirected('/login')).cookie)
    t.same(outcome, { isEarly: false, isFinished: false }, path)
    t.equal((await visit(`${url}/`, cookie)).text, user, path)
  }

  allowed = Promise.withResolvers<void>()
  const stream = await fetch(`${url}/stream`)
  allowed.resolve()
  t.equal(await stream.text(), 'begun', 'a stream that has begun is not held')

  const { cookie } = await redirected('/login')
  failure = new Error('no quorum')
  for (const path of Object.keys(changes)) {
    const response = await fetch(url + path, { redirect: 'manual', headers: { cookie: path === '/login' ? '' : cookie } })
    t.same([response.status, await response.text()], [503, 'The session could not be updated.\n'], `${path} with a failed write`)
  }
  t.equal((await visit(`${url}/awaited-save`, cookie)).text, 'try again', 'an app that waits for the save responds itself')
}

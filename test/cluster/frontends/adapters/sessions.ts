/**
 * Test cases for skein's express-session and @fastify/session stores, run by adapters.test.ts. `members` are three peers of one
 * cluster, which stand for three processes of an app.
 */
import { promisify } from 'node:util'
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import express from 'express'
import expressSession, { type SessionData } from 'express-session'
import fastify from 'fastify'
import type { Test } from 'tap'
import { sessionStore as expressStore } from '../../../../lib/frontends/adapters/express-session.js'
import { sessionStore as fastifyStore } from '../../../../lib/frontends/adapters/fastify-session.js'
import type { SessionStoreOptions } from '../../../../lib/frontends/adapters/session-options.js'
import type { Cluster } from '../../../../lib/index.js'
import { eventually } from '../../../support/cluster.js'
import { isOldest, type Members, oddTexts, serve, WriteCount, warnings } from './support.js'

interface AppSession {
  user?: string
  cookie: { maxAge?: number | undefined }
  destroy(done: () => void): unknown
  regenerate(done: () => void): unknown
}
type Handler = (session: AppSession, path: string) => Promise<string>
type StartApp = (t: Test, cluster: Pick<Cluster, 'kv'>, options: SessionStoreOptions, handler: Handler) => Promise<string>

const secret = 'a secret of at least thirty-two characters'
const maxAge = 1_000_000

function expressApp(resave: boolean): StartApp {
  return async (t, cluster, options, handler) => {
    const store = expressStore(cluster, options)
    const app = express().set('env', 'test')
    app.use(expressSession({ store, secret, resave, rolling: true, saveUninitialized: false, cookie: { maxAge } }))
    app.use(async (request, response) => void response.send(await handler(request.session, request.path)))
    return (await serve(t, app)).url
  }
}

const fastifyApp: StartApp = async (t, cluster, options, handler) => {
  const [app, store] = [fastify({ forceCloseConnections: true }), fastifyStore(cluster, options)]
  await app.register(fastifyCookie)
  await app.register(fastifySession, { store, secret, saveUninitialized: false, cookie: { maxAge, secure: false } })
  app.get('/*', (request) => handler(request.session as AppSession, request.url))
  t.teardown(() => app.close())
  return await app.listen({ host: '127.0.0.1', port: 0 })
}

export const sessionApps = {
  'express-session': expressApp(false),
  'express-session with resave': expressApp(true),
  '@fastify/session': fastifyApp,
}

/** Treats each path segment as an action on the session, such as `/as-ada/destroy`. Responds with the session's user. */
export function handlerOf(pause: () => Promise<void> = async () => {}): Handler {
  return async (session, path) => {
    for (const step of path.split('/')) {
      if (step.startsWith('as-')) session.user = step.slice(3)
      if (step === 'pause') await pause()
      if (step === 'brief') session.cookie.maxAge = 50
      if (step === 'destroy' || step === 'regenerate') await new Promise<void>((done) => session[step](done))
    }
    return session.user ?? 'nobody'
  }
}

export async function visit(url: string, cookie = '') {
  const response = await fetch(url, { headers: { cookie } })
  return { status: response.status, text: await response.text(), cookie: response.headers.get('set-cookie')?.split(';')[0] }
}

export async function testSessions(t: Test, members: Members, start: StartApp, prefix: string): Promise<void> {
  const writes = new WriteCount()
  let [paused, resume] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const handler = handlerOf(() => {
    paused.resolve()
    return resume.promise
  })
  const [a, b, c] = await Promise.all(members.map((member) => start(t, writes.on(member), { prefix }, handler)))
  const login = async () => (await visit(`${a}/as-ada`)).cookie
  const userOf = async (cookie: string | undefined) => (await visit(`${c}/`, cookie)).text
  const stored = async () => {
    const entries = []
    for await (const entry of members[0].kv.list(prefix)) entries.push(entry)
    return entries
  }
  /** Moves every stored session's last renewal into the past. */
  const age = async (byMs: number): Promise<void> => {
    for (const { key, value } of await stored()) {
      const record = JSON.parse(Buffer.from(value).toString()) as { endMs: number }
      await members[0].kv.put(key, JSON.stringify({ ...record, endMs: record.endMs - byMs }), { ttlMs: maxAge - byMs })
    }
  }
  /** Runs `meanwhile` between the loading and the saving of another process's request. */
  const during = async (path: string, cookie: string | undefined, meanwhile: string): Promise<void> => {
    ;[paused, resume] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const slow = visit(`${b}/pause${path}`, cookie)
    await paused.promise
    await visit(`${a}${meanwhile}`, cookie)
    resume.resolve()
    t.equal((await slow).status, 200)
  }
  const visitConcurrently = (cookie: string | undefined) => Promise.all([a, b, c, a, b, c].map((url) => visit(`${url}/`, cookie)))

  await visit(`${a}/as-ada/brief`)
  await eventually('the brief session has expired', async () => (await stored()).length === 0)

  const cookie = await login()
  writes.count = 0
  t.same(new Set((await visitConcurrently(cookie)).map(({ text }) => text)), new Set(['ada']), 'every process knows the session')
  t.equal(writes.count, 0, 'a fresh session is not renewed')

  await age(maxAge / 5)
  const watch = members[0].kv.watch(prefix, { since: (await members[0].kv.read('any')).version })
  await visitConcurrently(cookie)
  await visitConcurrently(cookie)
  const { expiresAt } = await members[0].kv.read((await stored())[0]?.key as string)
  t.ok((expiresAt as Date).getTime() > Date.now() + 0.9 * maxAge, 'an older session is renewed')
  await visit(`${b}/destroy`, cookie)
  const changes: string[] = []
  for await (const { type } of watch) if (type !== 'mark' && changes.push(type) && type === 'removed') break
  t.strictSame(changes, ['set', 'removed'], 'one of the processes renews it, once')
  t.equal(await userOf(cookie), 'nobody')

  const canUndoLogout = isOldest && start === fastifyApp
  t.equal(
    /can undo a logout/.test(warnings.splice(0).join()),
    canUndoLogout,
    'a package version in which a concurrent request can undo a logout causes a warning',
  )
  if (canUndoLogout) return

  // Columns: the slow request's action, the request that overtakes it, the user expected afterwards, and the rule.
  for (const [path, meanwhile, user, name] of [
    ['', '/destroy', 'nobody', 'a renewal does not bring back a destroyed session'],
    ['/as-eve', '/destroy', 'nobody', 'a change does not bring back a destroyed session'],
    ['', '/regenerate', 'nobody', 'a renewal does not bring back the session from before a regeneration'],
    ['', '/as-bob', 'bob', "a renewal keeps another request's change"],
  ] as const) {
    const cookie = await login()
    await age(maxAge / 5)
    await during(path, cookie, meanwhile)
    t.equal(await userOf(cookie), user, name)
  }
}

export async function testSessionIds(t: Test, [a, b]: Members): Promise<void> {
  const [store, other, nested] = [expressStore(a), expressStore(b), expressStore(a, { prefix: 'session/a/' })]
  const set = (to: typeof store, id: string, data: object) =>
    promisify(to.set.bind(to))(id, { cookie: {}, ...data } as SessionData)
  await set(nested, 'b', { n: -1 })
  await Promise.all(oddTexts.map((id, n) => set(store, id, { n })))
  const read = await Promise.all(oddTexts.map((id) => promisify(other.get.bind(other))(id)))
  t.strictSame(
    read,
    oddTexts.map((_, n) => ({ cookie: {}, n })),
  )
  t.strictSame(Object.keys((await promisify(other.all.bind(other))()) ?? {}).sort(), oddTexts.toSorted())
  await t.rejects(set(store, 'large', { text: 'x'.repeat(1_100_000) }), { code: 'ERR_SKEIN_TOO_LARGE' })
  await promisify(other.clear.bind(other))()
  t.strictSame(await Promise.all([store, nested].map((each) => promisify(each.length.bind(each))())), [0, 1])
  await a.kv.put('session/foreign', 'text')
  await t.rejects(promisify(store.get.bind(store))('foreign'), { message: /session\/foreign holds no session/ })
}

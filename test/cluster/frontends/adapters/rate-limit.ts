/**
 * Test cases for skein's express-rate-limit store, run by adapters.test.ts. `members` are three peers of one cluster, which stand
 * for three processes of an app.
 */
import express from 'express'
import { type Options, rateLimit } from 'express-rate-limit'
import { slowDown } from 'express-slow-down'
import type { Test } from 'tap'
import { type RateLimitStoreOptions, rateLimitStore } from '../../../../lib/frontends/adapters/express-rate-limit.js'
import type { Cluster } from '../../../../lib/index.js'
import { eventually } from '../../../support/cluster.js'
import { type Members, oddTexts, serve, WriteCount, warnings } from './support.js'

/** Starts a rate-limited Express app that responds with 400 to `/bad`, and with 200 to any other path. */
export async function limitedApp(t: Test, cluster: Pick<Cluster, 'kv'>, input: Partial<Options>, own?: RateLimitStoreOptions) {
  const store = rateLimitStore(cluster, own)
  const limiter = rateLimit({
    windowMs: 600_000,
    keyGenerator: () => 'client',
    validate: { creationStack: false },
    store,
    ...input,
  })
  const app = express().set('env', 'test').use(limiter)
  const { url } = await serve(
    t,
    app.use((request, response) => void response.sendStatus(request.path === '/bad' ? 400 : 200)),
  )
  return { store, url, status: async (path = '/') => (await fetch(url + path, { method: 'HEAD' })).status }
}

export async function testRateLimit(t: Test, members: Members): Promise<void> {
  const writes = new WriteCount()
  const start = async (input: Partial<Options>, own?: RateLimitStoreOptions) => {
    const app = (at: 0 | 1 | 2) => limitedApp(t, writes.on(members[at]), input, own)
    const apps = await Promise.all([app(0), app(1), app(2)])
    // Sends `each` concurrent requests to every app, and counts those that were not rate-limited.
    const passed = async (each: number) => {
      const statuses = await Promise.all(apps.flatMap(({ status }) => Array.from({ length: each }, () => status())))
      return statuses.filter((status) => status !== 429).length
    }
    return { apps, passed }
  }

  // Columns: the case, the limiter's options and the store's options. `limitMax` tells the store the highest limit that a
  // function returns.
  for (const [name, input, own] of [
    ['a number', { limit: 10 }, {}],
    ['a function', { limit: () => 10 }, { limitMax: 10, prefix: 'by-function/' }],
    ['skipFailedRequests', { limit: 10, skipFailedRequests: true }, { prefix: 'skipping/' }],
  ] as const) {
    const { apps, passed } = await start(input, own)
    t.equal(await passed(3), 9)
    t.equal(await (name === 'skipFailedRequests' ? apps[0].status().then(() => 1) : passed(5)), 1, `${name}: the limit is exact`)
    t.equal(await passed(1), 0, 'every process learns that the limit is reached')
    writes.count = 0
    t.equal((await passed(5)) + (await passed(1)), 0)
    t.equal(writes.count, 0, `${name}: a client over its limit costs no write`)
    const { headers } = await fetch(apps[1].url, { method: 'HEAD' })
    t.ok(Number(headers.get('retry-after')) > 400 && Number(headers.get('retry-after')) <= 601)
    await apps[0].store.resetKey('client')
    t.equal(await passed(1), 3, 'a reset holds in every process')
  }

  const logins = await start({ limit: 2, skipSuccessfulRequests: true })
  for (const app of logins.apps) {
    t.equal(await app.status(), 200)
    await eventually(
      'the successful request is no longer counted',
      async () => (await app.store.get?.('client'))?.totalHits === 0,
    )
  }
  t.equal(await logins.apps[0].status('/bad'), 400)
  t.equal(await logins.apps[1].status('/bad'), 400)
  t.equal(await logins.apps[2].status(), 429)

  const brief = await start({ limit: 1, windowMs: 200 })
  await eventually('a refusal', async () => (await brief.passed(1)) < 3)
  await eventually('the next window', async () => (await brief.passed(1)) > 0)

  const { apps } = await start({ limit: 5 })
  for (const [at, { store }] of apps.entries()) {
    const counts = await Promise.all(oddTexts.map(async (text) => (await store.increment(text)).totalHits))
    t.same(new Set(counts), new Set([at + 1]), 'any text is a client of its own')
  }
  await apps[0].store.decrement('unknown')
  await apps[0].store.resetAll?.()
  t.strictSame([await apps[1].store.get?.('é'), await apps[1].store.get?.('unknown')], [undefined, undefined])
}

/** Checks how many of six requests pass with a store shared by two limiters, a limit above `limitMax`, and express-slow-down. */
export async function testOtherUses(t: Test, [peer]: Members): Promise<void> {
  const [store, common] = [rateLimitStore(peer), { windowMs: 600_000, validate: false }]
  const app = express()
    .use('/high', rateLimit({ ...common, limit: 4, store, keyGenerator: () => 'a' }))
    .use('/low', rateLimit({ ...common, limit: 2, store, keyGenerator: () => 'b', windowMs: 500_000 }))
    .use('/above', rateLimit({ ...common, limit: () => 5, store: rateLimitStore(peer, { limitMax: 1 }) }))
    .use('/slow', slowDown({ ...common, delayAfter: 3, delayMs: () => 1, store: rateLimitStore(peer) }))
    .use((request, response) => void response.sendStatus(Reflect.get(request, 'slowDown')?.delay > 0 ? 202 : 200))
  for (const _ of ['logins', 'resets']) rateLimit({ ...common, limit: 77, store: rateLimitStore(peer) })
  const { url } = await serve(t, app)
  for (const [path, expected] of Object.entries({ high: 4, low: 2, above: 5, slow: 3 })) {
    let unhindered = 0
    for (let sent = 0; sent < 6; sent++) if ((await fetch(`${url}/${path}`, { method: 'HEAD' })).status === 200) unhindered++
    t.equal(unhindered, expected, path)
  }
  await testTwoWindows(t, peer)
  t.match(warnings.splice(0).join(), /several limiters use one store.*two stores have the prefix rate-limit\/77-in-600000/)
}

/**
 * Checks that a limiter with a long window keeps its count when a short window under the same prefix ends. `expected` lists the
 * statuses of one request to the short limiter, then of those to the long one.
 */
async function testTwoWindows(t: Test, { kv }: Pick<Cluster, 'kv'>): Promise<void> {
  for (const [name, stores, longLimit, expected] of [
    ['a lower limit on one store', 1, 2, [200, 429]],
    ['a higher limit on one store', 1, 5, [200, 200, 429]],
    ['two stores with one prefix', 2, 1, [200, 200, 429]],
  ] as const) {
    const own = { prefix: `${name}/` }
    const short = await limitedApp(t, { kv }, { limit: 3, windowMs: 300_000, validate: false }, own)
    const long = await limitedApp(
      t,
      { kv },
      { limit: longLimit, validate: false, ...(stores === 1 && { store: short.store }) },
      own,
    )
    for (let sent = 0; sent < 3; sent++) t.equal(await short.status(), 200)
    const statuses: number[] = []
    for (const at of expected.keys()) {
      await kv.delete(`${name}/client`) // the short window ends
      statuses.push(await (at === 0 ? short : long).status())
    }
    t.same(statuses, expected, name)
  }
}

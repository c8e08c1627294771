// Tests the store for @fastify/rate-limit with the real plugin. Two apps on two peers stand for two instances.
import rateLimit, { type RateLimitPluginOptions } from '@fastify/rate-limit'
import fastify, { type FastifyInstance } from 'fastify'
import t, { type Test } from 'tap'
import { rateLimitStore } from '../../../../lib/frontends/adapters/fastify-rate-limit.js'
import { startPeer } from '../../../support/cluster.js'
import { WriteCount } from './support.js'

const manager = await startPeer(t, { name: 'm', listen: '127.0.0.1:0' })
const worker = await startPeer(t, { name: 'w', join: await manager.invite('worker') })
const writes = new WriteCount()
const timeWindow = 600_000
const ok = async () => 'ok'

/** Returns a function that sends each request to the next instance. */
async function start(t: Test, settings: RateLimitPluginOptions, routes?: (app: FastifyInstance) => void) {
  const apps: FastifyInstance[] = []
  for (const peer of [manager, worker]) {
    const app = fastify()
    t.teardown(() => app.close())
    await app.register(rateLimit, { timeWindow, ...settings, store: rateLimitStore(writes.on(peer), { prefix: `${t.name}/` }) })
    routes?.(app)
    apps.push(app.get('/', ok))
  }
  let sent = 0
  const send = (url = '/') => (apps[sent++ % 2] as FastifyInstance).inject(url)
  const statuses = async (...urls: string[]) => await Array.fromAsync(urls, async (url) => (await send(url)).statusCode)
  return { send, statuses }
}

await t.test('exactly max requests pass across instances, and further ones cost no write', async (t) => {
  const { send } = await start(t, { max: () => 10 })
  const responses = await Promise.all(Array.from({ length: 40 }, () => send()))
  t.equal(responses.filter(({ statusCode }) => statusCode === 200).length, 10)
  const before = writes.count
  const { statusCode, headers } = await send()
  t.strictSame([statusCode, headers['x-ratelimit-remaining'], writes.count], [429, '0', before])
  t.ok(Number(headers['retry-after']) > 0 && Number(headers['retry-after']) <= 600)
})

await t.test('routes have their own counts, unless they are in one group', async (t) => {
  const { statuses } = await start(t, { max: 1 }, (app) => {
    for (const url of ['/a', '/b']) app.get(url, { config: { rateLimit: { max: 1 } } }, ok)
    for (const url of ['/c', '/d']) app.get(url, { config: { rateLimit: { max: 1, groupId: 'both' } } }, ok)
  })
  t.strictSame(await statuses('/', '/a', '/b', '/c', '/d', '/b', '/a', '/'), [200, 200, 200, 200, 429, 429, 429, 429])
})

await t.test('a ban counts the rejections of all instances', async (t) => {
  const { statuses } = await start(t, { max: 1, ban: 2 })
  t.strictSame(await statuses('/', '/', '/', '/', '/'), [200, 429, 429, 403, 403])
})

await t.test('rejected requests extend the window if the plugin asks for that', async (t) => {
  const { send } = await start(t, { max: 1, exponentialBackoff: true }, (app) =>
    app.get('/again', { config: { rateLimit: { continueExceeding: true } } }, ok),
  )
  for (const [url, minutes] of [
    ['/', [10, 10, 20, 40]],
    ['/again', [10, 10, 10, 10]],
  ] as const) {
    const resets = await Array.fromAsync(minutes, async () => Number((await send(url)).headers['x-ratelimit-reset']))
    t.strictSame(
      resets.map((seconds) => Math.ceil(seconds / 600) * 10),
      minutes,
    )
  }
  const [stored] = await Array.fromAsync(manager.kv.list(`${t.name}/global/`))
  const { expiresAt } = await manager.kv.read(stored?.key ?? '')
  t.ok(Number(expiresAt) > Date.now() + 3 * timeWindow, 'the stored count lasts as long')
})

await t.test('a limiter can peek and refund', async (t) => {
  const { send } = await start(t, { global: false }, (app) => {
    const limiter = app.createRateLimit({ max: 3, timeWindow })
    for (const [name, o] of Object.entries({ count: {}, peek: { increment: false }, refund: { refund: true } }))
      app.get(`/${name}`, (request) => limiter(request, o))
  })
  const steps = ['peek', 'refund', 'count', 'count', 'peek', 'refund', 'peek']
  t.strictSame(await Array.fromAsync(steps, async (name) => (await send(`/${name}`)).json().remaining), [3, 3, 2, 1, 1, 2, 2])
})

await t.test('wrong settings are refused by name', async (t) => {
  t.throws(() => rateLimitStore(manager, { limitMax: 5 } as object), { code: 'ERR_SKEIN_INVALID_OPTION', message: /limitMax/ })
  await t.rejects(start(t, { timeWindow: '2 years' }), { message: /timeWindow: expected/ })
})

await t.test('without a quorum, requests fail unless the plugin has skipOnError', async (t) => {
  await manager.stop()
  for (const skipOnError of [false, true]) {
    const app = fastify()
    await app.register(rateLimit, { skipOnError, store: rateLimitStore(worker, { deadlineMs: 200 }) })
    t.equal((await app.get('/', ok).inject('/')).statusCode, skipOnError ? 200 : 500)
    await app.close()
  }
})

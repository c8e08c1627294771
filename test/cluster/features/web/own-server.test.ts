// Tests the dashboard and the queue metrics inside an app's own Express or Fastify server. The cookie stands for the app's login.
import { once } from 'node:events'
import { type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import express from 'express'
import fastify, { type FastifyRequest } from 'fastify'
import t, { type Test } from 'tap'
import { createQueue } from '../../../../lib/entries/queue.js'
import { mountDashboard, streamMs } from '../../../../lib/features/web/dashboard/mounted.js'
import { connect, type DashboardAccess, dashboardHandler, queueMetrics } from '../../../../lib/index.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { startPeer } from '../../../support/cluster.js'
import { serve } from '../../frontends/adapters/support.js'

const manager = await startPeer(t, { name: 'm', listen: '127.0.0.1:0' })
const worker = await startPeer(t, { name: 'w', join: await manager.invite('worker') })
const mail = createQueue(manager, 'mail')
const ofPage = { 'x-skein-dashboard': '1', 'content-type': 'application/json', cookie: 'operate' }

async function authorize({ headers: { cookie } }: { headers: IncomingHttpHeaders }): Promise<DashboardAccess> {
  if (cookie === 'broken') throw new Error('the database is down')
  return (cookie === 'true' || cookie) as DashboardAccess
}

async function open(url: string, headers: object, body?: object): Promise<IncomingMessage> {
  const sent = request(url, { method: body ? 'POST' : 'GET', headers: { ...headers }, agent: false })
  return (await once(sent.end(body && JSON.stringify(body)), 'response'))[0]
}

async function send(url: string, headers: object, body?: object) {
  const response = await open(url, headers, body)
  return { status: response.statusCode, headers: response.headers, text: await text(response) }
}

async function withExpress(t: Test, ...parsers: express.RequestHandler[]) {
  const dashboard = dashboardHandler<express.Request>(manager, { authorize })
  const app = express().set('env', 'test')
  const { url } = await serve(t, app.use('/admin', express.Router().use('/cluster', ...parsers, dashboard)))
  return { url, close: async () => dashboard.close() }
}

const apps: Record<string, (t: Test) => Promise<{ url: string; close(): Promise<void> }>> = {
  Express: (t) => withExpress(t),
  'Express with a JSON parser': (t) => withExpress(t, express.json()),
  'Express with a raw parser': (t) => withExpress(t, express.raw({ type: '*/*' })),
  async Fastify(t) {
    const dashboard = dashboardHandler<FastifyRequest>(manager, { authorize })
    const app = fastify().addHook('preClose', async () => dashboard.close())
    t.teardown(() => app.close())
    await app.register(async (admin) => void admin.all('/cluster*', dashboard), { prefix: '/admin' })
    return { url: await app.listen({ host: '127.0.0.1', port: 0 }), close: () => app.close() }
  },
}

for (const [name, start] of Object.entries(apps))
  await t.test(`${name} serves the dashboard under a path, behind the app's check`, async (t) => {
    const { url, close } = await start(t)
    const base = `${url}/admin/cluster`
    const id = `${name}/1?`
    await mail.add({ to: 'ada' }, { id, delayMs: 600_000 })
    const cancel = { verb: 'cancelJob', target: 'mail', id }

    t.match(await send(`${base}?a=b`, { cookie: 'read' }), { status: 302, headers: { location: /^\.\/cluster\/$/ } })
    const page = await send(`${base}/`, { cookie: 'read', 'sec-fetch-site': 'cross-site' })
    t.match(page, { status: 200, text: /<html data-mounted/, headers: { 'content-security-policy': /frame-ancestors 'none'/ } })
    t.match(await send(`${base}/graphs.js`, { cookie: 'read' }), { status: 200 })
    t.match(JSON.parse((await send(`${base}/api/session`, ofPage)).text).identity, { mayOperate: true, mayOpenTerminal: false })
    for (const path of ['', '/', '/api/session', '/api/state'])
      t.equal((await send(base + path, { ...ofPage, cookie: '' })).status, 401, `a stranger gets no ${path}`)

    for (const [why, status, headers] of [
      ['a stranger', 401, { ...ofPage, cookie: '' }],
      ['a reader', 403, { ...ofPage, cookie: 'read' }],
      ['a check that throws', 500, { ...ofPage, cookie: 'broken' }],
      ['a check that returns true', 500, { ...ofPage, cookie: 'true' }],
      ['a form', 403, { cookie: 'operate', 'content-type': 'text/plain' }],
      ['another site', 403, { ...ofPage, 'sec-fetch-site': 'cross-site' }],
      ['a sibling subdomain', 403, { ...ofPage, 'sec-fetch-site': 'same-site' }],
      ['another port, without TLS', 403, { ...ofPage, origin: 'http://127.0.0.1:1' }],
      ['a sandboxed frame', 403, { ...ofPage, origin: 'null' }],
    ] as const)
      t.equal((await send(`${base}/api/action`, headers, cancel)).status, status, `${why} changes nothing`)
    t.equal((await send(`${base}/api/state`, { ...ofPage, 'sec-fetch-site': 'cross-site' })).status, 403)
    t.equal((await send(`${base}/api/jobs/mail?state=delayed`, { ...ofPage, cookie: 'read' })).status, 403)
    t.ok((await send(`${base}/api/jobs/mail?state=delayed`, ofPage)).text.includes(id))
    t.equal((await send(`${base}/api/action`, { ...ofPage, origin: url }, cancel)).status, 200)
    t.notOk((await send(`${base}/api/jobs/mail?state=delayed`, ofPage)).text.includes(id), 'an operator has cancelled the job')

    const stream = await open(`${base}/api/state`, ofPage)
    await once(stream, 'readable')
    const [lines] = await Promise.all([text(stream), close()])
    t.match(lines, /"table"/, 'closing ends the stream')
  })

await t.test('a stream expires, so that the app checks its visitor again', async (t) => {
  const clock = new ManualClock()
  const dashboard = await mountDashboard({ cluster: manager, clock, connect })
  const { url } = await serve(t, (request, response) => {
    void dashboard.serve({ request, response, fullPath: '', path: '/api/state', body: undefined, access: 'read' })
  })
  const stream = await open(url, ofPage)
  clock.advance(streamMs)
  t.match(await text(stream), /{"isExpired":true}\n$/)
})

await t.test('the check is required', async (t) => {
  for (const o of [undefined, {}, { authorize: true }])
    t.throws(() => dashboardHandler(manager, o as never), { code: 'ERR_SKEIN_INVALID_OPTION', message: /authorize: expected/ })
})

await t.test('any instance reports the queue metrics, and says when it cannot', async (t) => {
  await createQueue(manager, 'a"b').add({})
  for (const peer of [manager, worker]) {
    const metrics = await queueMetrics(peer, { deadlineMs: 30_000 })
    t.match(metrics, /^skein_queue_jobs{queue="a\\"b",state="waiting"} 1$/m)
    t.match(metrics, /^skein_queue_metrics_up 1\n$/m)
  }
  await t.rejects(queueMetrics(worker, { deadlineMs: -1 }), { code: 'ERR_SKEIN_INVALID_OPTION' })
  await manager.stop()
  const samples = (await queueMetrics(worker, { deadlineMs: 200 })).split('\n').filter((line) => line.startsWith('skein'))
  t.strictSame(samples, ['skein_queue_metrics_up 0'])
})

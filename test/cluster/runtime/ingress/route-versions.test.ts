// Tests two versions of a service behind one HTTP route during a canary, in which each gets half of the requests. Each version
// gets its own route settings. A GET or HEAD under the path `assets` is served by whichever version has the file, even if a
// sticky cookie ties the client to the other. Also tests `why`, which diagnoses a URL.
//
// The imported `a` is a manager whose service `web` serves web.test, and `far` is the address of a worker's proxy. A response's
// `seen` is its parsed JSON body.
import t from 'tap'
import type { Route, ServiceSpec } from '../../../../lib/index.js'
import { eventually } from '../../../support/engine.js'
import { selfSigned } from '../../../support/self-signed.js'
import { get } from '../../../support/web.js'
import { a, acmePort, addRoutes, far, http, https, task } from './http-site.js'

const app = `
const [version, protocol, port] = process.argv.slice(1)
require(protocol).createServer(({ url, headers }, response) => {
  response.statusCode = url.endsWith('.js') && !url.endsWith('/' + version + '.js') ? 404 : 200
  response.end(JSON.stringify({ version, url, prefix: headers['x-forwarded-prefix'], one: headers['x-one'], two: headers['x-two'] }))
}).listen(process.env[port], '127.0.0.1')`

function specOf(version: string, route: Route): ServiceSpec {
  const shared = {
    host: 'shop.test',
    path: '/app',
    assets: '/app/assets',
    sticky: true,
    responseHeaders: { 'Cache-Control': 'max-age=60' },
  }
  return {
    name: 'shop',
    task: { command: [process.execPath, '-e', app, version, route.h2c ? 'http2' : 'http', `PORT_${version.toUpperCase()}`] },
    ports: [{ name: 'one' }, { name: 'two' }],
    routes: [{ ...shared, ...route, port: version, requestHeaders: { [`X-${version}`]: 'set' } }],
    update: { monitorMs: 200, canary: { percent: 50, promote: 'manual' } },
  }
}

t.test('each version gets its own settings, and the requests for its assets', async (t) => {
  const request = (path: string, options = {}) => get(far, http('shop.test', `/app${path}`), options)
  const pageOf = (version: string) =>
    eventually(`${version} responds`, () => request('/page').then((page) => page.seen.version === version && page))
  await a.services.create(specOf('one', {}), { wait: true })
  await a.services.update('shop', () => specOf('two', { stripPath: true, h2c: true }))
  const [two, one] = [await pageOf('two'), await pageOf('one')]
  t.strictSame(one.seen, { version: 'one', url: '/app/page', one: 'set' })
  t.strictSame(two.seen, { version: 'two', url: '/page', prefix: '/app', two: 'set' })
  for (const [page, { seen }] of [
    [one, two],
    [two, one],
  ] as const) {
    const headers = { cookie: page.headers['set-cookie']?.[0]?.split(';')[0] }
    const path = `/assets/${seen.version}.js`
    const script = await request(path, { headers })
    t.strictSame([script.status, script.seen], [200, { ...seen, url: seen.url.replace('/page', path) }])
    t.equal(script.headers['set-cookie'], undefined, 'the client stays with its task')
    t.equal((await request(path, { headers, method: 'HEAD' })).status, 200)
    t.equal((await request(path, { headers, method: 'POST' })).status, 404)
    t.equal((await request(`/${seen.version}.js`, { headers })).status, 404)
    t.match(await request('/assets/none.js', { headers }), { status: 404, headers: { 'cache-control': 'no-store' } })
  }
})

t.test('why names the service that a path waits for', async (t) => {
  // A new path stays with the route for the whole host until its own service is ready.
  await a.services.create({ name: 'api', task, mode: { replicas: 0 }, routes: [{ host: 'web.test', path: '/api' }] })
  const { steps } = await a.why(http('web.test', '/api'), { address: far })
  t.match(
    steps.find(({ step }) => step === 'route'),
    { state: 'warning', text: /service web; service api takes web.test\/api/ },
  )
})

t.test("a tenant's why finds the wildcard certificate of the default namespace", async (t) => {
  await a.secrets.create({ name: 'wild', data: selfSigned('DNS:*.sites.test') })
  await addRoutes({ host: '*.sites.test', tls: { secret: 'wild' } })
  await a.namespaces.create({ name: 'team', hosts: ['team.sites.test'] })
  const team = a.namespace('team')
  const routes = [{ host: 'team.sites.test', redirectTo: 'web.test' }]
  await team.services.create({
    name: 'site',
    task: { image: `127.0.0.1:${acmePort}/site@sha256:${'0'.repeat(64)}` },
    mode: { replicas: 0 },
    routes,
  })
  const { steps } = await team.why(https('team.sites.test'), { address: far })
  t.match(
    steps.find(({ step }) => step === 'certificate'),
    { state: 'ok' },
  )
})

/** Tests the validation of a service's HTTP routes, and how `RouteIndex` chooses the route for a request's host and path. */
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import { RouteIndex, withoutPrefix } from '../../../../lib/model/traffic/http-route.js'

const resolve = (routes: unknown, more = {}) =>
  resolveServiceSpec({ name: 'web', task: { command: ['x'] }, routes, ...more }).resolved

t.test('the most specific host wins, then the longest path', async (t) => {
  const { routes = [] } = resolve([
    {},
    { host: '*.a.test' },
    { host: 'X.a.test', path: '/api/' },
    { host: 'x.a.test', path: '/api/v2' },
  ])
  const index = new RouteIndex(routes)
  for (const [host, path, expected] of [
    ['a.test', '/', 0],
    ['y.x.a.test', '/', 0],
    ['x.a.test', '/apiary', 1],
    ['x.a.test', '/api', 2],
    ['x.a.test', '/api/v2/users', 3],
  ] as const)
    t.equal(index.find(host, path), routes[expected], host + path)
})

t.test('a route uses a declared port, or adds one without publishing it', async (t) => {
  t.same(resolve([{}], { task: { image: 'nginx' } }).ports, [{ target: 80, protocol: 'tcp', mode: 'ingress' }])
  t.equal(resolve([{ port: 'b' }], { ports: [{ name: 'a' }, { name: 'b' }] }).routes?.[0]?.portIndex, 1)
})

t.test('a bad route is refused by its path', async (t) => {
  for (const route of [
    { host: 'http://a' },
    { host: 'a\r\nb' },
    { path: 'api' },
    { path: '/a/..' },
    { path: '/a b' },
    { port: 'none' },
    { port: 0 },
    { tls: 'acme' },
    { hots: 'a' },
  ])
    t.throws(() => resolve([route]), { code: 'ERR_SKEIN_INVALID_SPEC', detail: { path: `routes[0].${Object.keys(route)[0]}` } })
  t.throws(() => resolve([{ path: '/a' }, { path: '/a/' }]), /routed twice/)
  t.doesNotThrow(() => resolve([{ path: '/$a&b' }]))
})

t.test('equivalent spellings of a path reach the same route, and keep their bytes', async (t) => {
  const { routes = [] } = resolve([{}, { path: '/api' }, { path: '/%7eann' }, { path: '/caf%C3%A9' }, { path: '/a/b' }])
  const index = new RouteIndex(routes)
  for (const [path, expected] of [
    ['/%61pi/x', 1],
    ['/~ann', 2],
    ['/caf%c3%a9', 3],
    ['/caf\xc3\xa9', 3],
    ['/a%2Fb', 0],
    ['/%2561pi', 0],
    ['/API', 0],
  ] as const)
    t.equal(index.find('a.test', path), routes[expected], path)
  t.equal(withoutPrefix('/%61pi/%7e/', '/api'), '/%7e/')
  t.equal(withoutPrefix('/a/b', '/a/b'), '/')
})

t.test('a route without tls redirects to HTTPS according to the route that has the certificate for its host', async (t) => {
  const tls = { secret: 'pem' }
  // Columns: a route with a certificate, a route for /api without one, and whether http://x.a.test/api is redirected.
  for (const [secure, plain, expected] of [
    [{ host: 'x.a.test' }, { host: 'x.a.test' }, true],
    [{ host: 'x.a.test' }, { host: 'x.a.test', redirect: false }, false],
    [{ host: 'x.a.test', redirect: false }, { host: 'x.a.test' }, false],
    [{ host: 'x.a.test', redirect: false }, { host: 'x.a.test', redirect: true }, true],
    [{ host: '*.a.test' }, { host: 'x.a.test' }, true],
    [{ host: 'x.a.test', path: '/shop' }, {}, true],
    [{}, {}, true],
    [{}, { host: 'x.a.test' }, false],
    [{ host: 'y.a.test' }, { host: 'x.a.test', redirect: true }, false],
  ] as const) {
    const index = new RouteIndex(
      resolve([
        { ...secure, tls },
        { ...plain, path: '/api' },
      ]).routes ?? [],
    )
    const route = index.find('x.a.test', '/api')
    t.equal(route && index.redirects('x.a.test', route), expected, JSON.stringify([secure, plain]))
  }
})

t.test('escaping any unreserved characters of a path changes neither its route nor the rest', async (t) => {
  const random = seededRandom(1)
  const pick = (from: string): string => from[Math.floor(random() * from.length)] as string
  const segment = (): string => `/a${pick('bB-._~0')}${pick('zZ9~')}`
  const spelled = (path: string): string =>
    path.replace(/[^/]/g, (each) => (random() < 0.5 ? each : `%${each.charCodeAt(0).toString(16)}`))
  for (let round = 0; round < 300; round++) {
    const [prefix, rest] = [segment() + segment(), spelled(segment())]
    const route = { host: '*', path: spelled(prefix) }
    const requested = spelled(prefix) + rest
    const found = new RouteIndex([{ host: '*', path: '/' }, route]).find('a.test', requested)
    t.ok(found === route && withoutPrefix(requested, route.path) === rest, `${requested} below ${route.path}`)
  }
})

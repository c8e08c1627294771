/**
 * Tests the options of HTTP routes (authentication, rate limits, headers and so on) as written in `x-skein-routes`, in CLI flags
 * (`parseRouteFlag`) and in Traefik labels. If a Traefik access rule cannot be translated in full, no route is made, so that
 * nothing is exposed by accident. `keysOf` converts a route to its Compose keys. `newestFieldOf` gives the feature level (the
 * version of the cluster's feature set) that a spec needs.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { keysOf } from '../../../../../../lib/features/stacks/compose/service/route-options.js'
import { parseStack } from '../../../../../../lib/features/stacks/compose/stack.js'
import { parseRouteFlag, routeText } from '../../../../../../lib/frontends/cli/service-spec/long-flags.js'
import type { Route, ServiceSpec } from '../../../../../../lib/index.js'
import { resolveServiceSpec } from '../../../../../../lib/model/spec/resolve-service.js'
import { haveSameVersion } from '../../../../../../lib/model/spec/spec-change.js'
import { newestFieldOf } from '../../../../../../lib/model/spec/spec-level.js'
import { withGenerations } from '../../../../../../lib/model/stacks/generations.js'

function read(keys: object, others: object = {}) {
  const file = { services: { web: { image: 'web', ...keys }, ...others }, secrets: { users: { external: true } } }
  const { services, secrets, findings } = parseStack(JSON.stringify(file), { stack: 's', dir: '/', env: {} })
  const spec = services[0] as ServiceSpec
  return { spec, routes: spec.routes, secrets, findings, notes: JSON.stringify(findings) }
}

const routeWithAllOptions: Route = {
  host: 'a.test',
  allow: ['10.0.0.0/8', '::1'],
  deny: ['10.0.0.9'],
  redirectTo: 'b.test',
  cors: { origins: ['*'], maxAgeMs: 5_000 },
  basicAuth: { secret: 'users', userHeader: 'X-User' },
  forwardAuth: { url: 'http://auth:9091/v?a=b', responseHeaders: ['X-A', 'X-B'] },
  requestHeaders: { 'X-Key': 'a=b, c', X_Gone: '' },
  responseHeaders: { Server: '' },
  sticky: { cookie: 'pin', httpOnly: false },
  compress: { minBytes: 2048 },
  timeouts: { responseMs: 30_000, idleMs: 0 },
}
const specOf = (route: object) => ({ name: 'web', task: { image: 'x' }, routes: [route] })

t.test('specs, stack files and flags give the same route, and changing an option replaces no task', async (t) => {
  t.strictSame(read({ 'x-skein-routes': [keysOf(routeWithAllOptions)] }).routes, [routeWithAllOptions])
  const flag = [
    'host=a.test,allow=10.0.0.0/8,allow=::1,deny=10.0.0.9,redirect-to=b.test,cors-origin=*,cors-max-age=5s,basic-auth=users',
    'basic-auth-user-header=X-User,forward-auth=http://auth:9091/v?a=b,forward-auth-response-header=X-A',
    'forward-auth-response-header=X-B,"request-header=X-Key: a=b, c",request-header=X_Gone=,response-header=Server:',
    'sticky-cookie=pin,sticky,sticky-http-only=false,compress,compress-min-size=2k,response-timeout=30s,idle-timeout=0s',
  ]
  t.strictSame(parseRouteFlag(flag.join()), routeWithAllOptions)
  t.notMatch(routeText(routeWithAllOptions), 'a=b, c', 'a plan shows no value of a request header')
  const short = read({ 'x-skein-routes': [{ sticky: true, allow: '::1', basic_auth: 'users', forward_auth: 'http://auth' }] })
  // `withGenerations` points a spec to the new name that a secret gets when its data changes.
  t.same(withGenerations(short.spec, 'secret', new Map([['users', 'users-2']])).routes, [
    { sticky: true, allow: ['::1'], basicAuth: { secret: 'users-2' }, forwardAuth: { url: 'http://auth' } },
  ])
  t.ok(
    haveSameVersion(
      resolveServiceSpec(specOf(routeWithAllOptions)).resolved,
      resolveServiceSpec(specOf({ host: 'a.test' })).resolved,
    ),
  )
  for (const [name, value] of Object.entries(routeWithAllOptions).slice(1))
    t.same(newestFieldOf(specOf({ [name]: value })), { path: `routes.${name}`, level: 5 })
})

t.test('a rate limit has the same spellings in flags and stack files', async (t) => {
  const inFile = (value: unknown) => read({ 'x-skein-routes': [{ rate_limit: value }] })
  for (const [text, periodMs] of [
    [10],
    ['10/s', 1e3],
    ['10r/s', 1e3],
    ['10/m', 6e4],
    ['10/1m', 6e4],
    ['10/5minutes', 3e5],
    ['10/500ms', 500],
    ['10/day', 864e5],
  ]) {
    const route = { rateLimit: { requests: 10, ...(periodMs && { periodMs }) } }
    t.strictSame([parseRouteFlag(`rate-limit=${text}`), inFile(text).routes], [route, [route]])
  }
  for (const text of ['', '0', '-1', '1.5', '10/', '10/0s', '10/60', '10/week']) {
    t.throws(() => parseRouteFlag(`rate-limit=${text}`), /as 10, 10\/s/)
    t.match(inFile(text).findings.problems, [{ why: /as 10, 10\/s/ }])
  }
  t.match(inFile(null).findings.problems, [{ why: /has no value/ }])
  const full = { rateLimit: { requests: 5, periodMs: 60_000, burst: 2 } }
  t.strictSame(
    [parseRouteFlag('rate-limit-burst=2,rate-limit=5/m'), read({ 'x-skein-routes': [keysOf(full)] }).routes],
    [full, [full]],
  )
  t.same(newestFieldOf(specOf(full)), { path: 'routes.rateLimit', level: 6 })
})

t.test('a bad option is refused with its path', async (t) => {
  for (const route of [
    { requestHeaders: { A: 'b\r\nC: d' } },
    { responseHeaders: { A: 'b\n' } },
    { responseHeaders: { 'A: b': 'c' } },
    { requestHeaders: { 'Content-Length': '0' } },
    { requestHeaders: { host: '' } },
    { responseHeaders: { 'Transfer-Encoding': '' } },
    { requestHeaders: Object.fromEntries(['A', 'B', 'C', 'D'].map((name) => [name, 'x'.repeat(4_000)])) },
    { allow: [] },
    { rateLimit: 10 },
    { rateLimit: { burst: 1 } },
    { rateLimit: { requests: 0 } },
    { rateLimit: { requests: 1, periodMs: 0 } },
    { rateLimit: { requests: 1, burst: 0.5 } },
    { allow: ['10.0.0.0/33'] },
    { deny: ['example.com'] },
    { redirectTo: 'a.test/x\r\n' },
    { redirectTo: 'javascript://a' },
    { basicAuth: { secret: 'users', realm: 'a"b' } },
    { basicAuth: {} },
    { forwardAuth: { url: 'http://ann:secret@auth' } },
    { forwardAuth: { url: 'http://auth:99999' } },
    { forwardAuth: { url: 'file:///etc/passwd' } },
    { sticky: { cookie: 'a;b' } },
    { sticky: 'yes' },
    { timeouts: { responseMs: 0 } },
  ]) {
    const path = new RegExp(`^routes\\[0\\]\\.${Object.keys(route)[0]}`)
    t.throws(
      () => resolveServiceSpec(specOf(route)),
      { code: 'ERR_SKEIN_INVALID_SPEC', detail: { path } },
      JSON.stringify(route).slice(0, 70),
    )
  }
  t.match(read({ 'x-skein-routes': [{ basic_auth: null }] }).findings.problems, [{ why: /has no value/ }])
})

const hash = '{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M='
/** Expands short Traefik labels: `r.` and `r2.` are routers, and `m.`, `m2.` and so on are middlewares. */
const expand = (labels: readonly string[]) =>
  labels.map((label) => `traefik.http.${label.replace(/^r/, 'routers.r').replace(/^m/, 'middlewares.m')}`)
const hostRule = 'r.rule=Host("a.test")'
const labelled = (labels: readonly string[], others?: object) => read({ deploy: { labels: expand(labels) } }, others)
const withMiddleware = (...settings: string[]) => labelled([hostRule, 'r.middlewares=m', ...settings.map((each) => `m.${each}`)])

t.test("Traefik's middlewares and sticky cookies become options", async (t) => {
  for (const [settings, options] of [
    [['compress=true'], { compress: true }],
    [['ratelimit.average=5'], { rateLimit: { requests: 5, periodMs: 1_000, burst: 1 } }],
    [
      ['rateLimit.average=5', 'rateLimit.period=1m', 'rateLimit.burst=9'],
      { rateLimit: { requests: 5, periodMs: 60_000, burst: 9 } },
    ],
    [
      ['ratelimit.average=5', 'ratelimit.period=10', 'ratelimit.burst=0'],
      { rateLimit: { requests: 5, periodMs: 10_000, burst: 1 } },
    ],
    [['ratelimit.average=0', 'ratelimit.burst=9'], {}],
    [['compress.excludedContentTypes=text/css'], { compress: { exceptTypes: ['text/css'] } }],
    [['ipAllowList.sourceRange=10.0.0.0/8, ::1'], { allow: ['10.0.0.0/8', '::1'] }],
    [['ipwhitelist.sourcerange=::1'], { allow: ['::1'] }],
    [
      ['basicauth.usersfile=/run/secrets/users', 'basicauth.removeheader=true'],
      { basicAuth: { secret: 'users', removeHeader: true } },
    ],
    [
      ['forwardauth.address=http://auth/v', 'forwardauth.trustForwardHeader=true', 'forwardauth.authResponseHeaders=A,B'],
      { forwardAuth: { url: 'http://auth/v', responseHeaders: ['A', 'B'] } },
    ],
    [
      [
        'headers.customRequestHeaders.X-A=b',
        'headers.customResponseHeaders.Server=',
        'headers.stsSeconds=9',
        'headers.stsPreload=true',
      ],
      { requestHeaders: { 'x-a': 'b' }, responseHeaders: { server: '', 'strict-transport-security': 'max-age=9; preload' } },
    ],
    [['headers.accessControlAllowOriginList=*', 'headers.accessControlMaxAge=9'], { cors: { origins: ['*'], maxAgeMs: 9_000 } }],
  ] as const) {
    const { routes, findings } = withMiddleware(...settings)
    t.strictSame(
      [routes, findings.problems, findings.notHonoured],
      [[{ host: 'a.test', ...options }], [], []],
      settings.join(' '),
    )
  }
  const cookie = 'services.x.loadbalancer.sticky.cookie'
  t.same(labelled([hostRule, `${cookie}=true`]).routes, [{ host: 'a.test', sticky: true }])
  t.same(labelled([hostRule, `${cookie}=false`]).routes, [{ host: 'a.test' }])
  t.same(labelled([hostRule, `${cookie}.name=pin`]).routes, [{ host: 'a.test', sticky: { cookie: 'pin' } }])
  t.match(withMiddleware('headers.customresponseheaders.a=b\nc').findings.problems, [{ why: /line break/ }])
})

t.test('a chain counts as its members, in their order', async (t) => {
  const members = ['m2.chain.middlewares=m4@docker', 'm3.stripprefix.prefixes=/a', 'm4.ipallowlist.sourcerange=::1']
  const chained = (more: string) =>
    labelled(['r.rule=PathPrefix("/a")', 'r.middlewares=m', 'm.chain.middlewares=m2, m3, m5', ...members, more])
  const { routes, findings } = chained('m5.compress=true')
  t.same(
    [routes, findings.notHonoured],
    [[{ path: '/a', allow: ['::1'], compress: true, guardPrefix: true, stripPath: true }], []],
  )
  t.equal(chained('m5.digestauth.users=a:b:c').routes, undefined)
})

t.test('a middleware of another service counts, and its users become a secret', async (t) => {
  const defining = (...labels: string[]) => ({
    image: 'traefik:v3',
    deploy: { labels: [...expand(labels.slice(0, 1)), ...labels.slice(1)] },
  })
  const [uses, users] = [[hostRule, 'r.middlewares=m@swarm'], `m.basicauth.users=ann:${hash},bo:${hash}`]
  const { routes, secrets } = labelled(uses, { proxy: defining(users) })
  t.same(routes, [{ host: 'a.test', basicAuth: { secret: 's_m-users' } }])
  t.match(secrets, [{ name: 's_m-users', from: { text: `ann:${hash}\nbo:${hash}` } }])
  t.equal(labelled(uses, { proxy: defining(users, 'traefik.enable=false') }).routes, undefined)
  t.equal(labelled(uses, { proxy: defining(users), other: defining('m.compress=true') }).routes, undefined)
  t.same(labelled([hostRule], { proxy: defining(users) }).secrets, [])
})

t.test('an access rule that cannot be honoured in full gives no route', async (t) => {
  for (const settings of [
    ['digestauth.users=a:b:c'],
    ['chain.middlewares=other'],
    ['chain.middlewares=m'],
    ['chain.middlewares=m,m,m'],
    ['constructor.a=b'],
    ['ratelimit.average=1', 'ratelimit.sourceCriterion.requestHeaderName=X-Key'],
    ['ratelimit.average=1', 'ratelimit.sourceCriterion.ipStrategy.depth=2'],
    ['ratelimit.average=1', 'ratelimit.period=soon'],
    ['ratelimit.average=many'],
    ['headers.allowedhosts=a.test'],
    ['ipallowlist.sourcerange=::1', 'ipallowlist.ipstrategy.depth=2'],
    ['ipallowlist.sourcerange='],
    ['basicauth.users=admin:xx'],
    ['basicauth.usersfile=/etc/users'],
    ['forwardauth.address=http://auth', 'forwardauth.authresponseheadersregex=^X-'],
    ['forwardauth.address=https://a.b.test', 'forwardauth.tls.ca=/ca.pem'],
    ['compress=true', 'plugin.auth.key=1'],
  ]) {
    const { routes, findings, notes } = withMiddleware(...settings)
    t.same([routes, findings.problems], [undefined, []], settings.join(' '))
    t.match(notes, 'no routes are made')
  }
})

t.test('an unrestricted router never exposes requests that a restricted router would match', async (t) => {
  const middlewares = ['m.ipallowlist.sourcerange=::1', 'm2.ipallowlist.sourcerange=::2', 'm3.stripprefix.prefixes=/a']
  const [allow, host] = [['::1'], 'a.test']
  const below = (path: string) => `r2.rule=Host("a.test") && PathPrefix("${path}")`
  // Each row has further labels, and the expected routes or undefined for none. The router `r` matches the whole host.
  for (const [labels, routes] of [
    [
      [below('/admin'), 'r2.middlewares=m'],
      [{ host }, { host, path: '/admin', allow, guardPrefix: true }],
    ],
    [['r2.rule=Host("a.test")', 'r2.middlewares=m'], [{ host, allow }]],
    [
      ['r.middlewares=m', below('/open')],
      [
        { host, allow },
        { host, path: '/open' },
      ],
    ],
    [
      ['r.middlewares=m', 'r.priority=999', below('/open')],
      [
        { host, allow },
        { host, path: '/open', allow },
      ],
    ],
    [['r2.rule=Host("a.test") && Method("POST")', 'r2.middlewares=m'], undefined],
    [['r2.rule=Host("a.test") && Method("POST")', 'r2.middlewares=m4', 'm4.ratelimit.average=1'], undefined],
    [['r.middlewares=m4,m5', 'm4.ratelimit.average=1', 'm5.ratelimit.average=2'], undefined],
    [[below('/a/b'), 'r2.middlewares=m,m3'], undefined],
    [[below('/admin'), 'r2.middlewares=m,m2'], undefined],
  ] as const)
    t.same(labelled([hostRule, ...middlewares, ...labels]).routes, routes, labels.join(' '))
})

t.test('arbitrary label values give either errors or valid routes', async (t) => {
  const key = fc.constantFrom(
    'basicauth.users',
    'forwardauth.address',
    'ipallowlist.sourcerange',
    'headers.customrequestheaders.a',
    'headers.referrerpolicy',
  )
  const value = fc.string({ unit: fc.constantFrom(...'a:/,\n é[1', '::1', 'http://', hash), maxLength: 6 })
  const holds = fc.property(key, value, (name, text) => {
    const { spec, findings } = withMiddleware(`${name}=${text}`)
    if (findings.problems.length === 0) resolveServiceSpec(spec)
    return name.startsWith('headers') || (spec.routes ?? []).every((route) => Object.keys(route).length > 1)
  })
  await t.resolves(fc.assert(holds, { seed: 1, numRuns: 300 }))
})

t.test('prefer_local and http2 are keys and flags of level 8', async (t) => {
  const route = { host: 'a.test', preferLocal: true, http2: false }
  t.strictSame(read({ 'x-skein-routes': [{ host: 'a.test', prefer_local: true, http2: false }] }).routes, [route])
  t.strictSame(parseRouteFlag('host=a.test,prefer-local,http2=false'), route)
  for (const option of [{ preferLocal: true }, { http2: false }])
    t.match(newestFieldOf(specOf({ host: 'a.test', ...option }) as ServiceSpec), { level: 8 })
})

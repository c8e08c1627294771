/**
 * Tests how HTTP routes are read from `x-skein-routes` and translated from Traefik labels. A Traefik restriction that skein
 * cannot reproduce must give no route, so that nothing is exposed by accident.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { parseStack } from '../../../../../../lib/features/stacks/compose/stack.js'
import type { ServiceSpec } from '../../../../../../lib/index.js'
import { withGenerations } from '../../../../../../lib/model/stacks/generations.js'
import { type FakeDeps, fakeDeps, run } from '../../../../../support/cli/fake-deps.js'

function read(keys: object) {
  const file = { services: { web: { image: 'web', ...keys } }, secrets: { pem: { external: true } } }
  const { services, findings } = parseStack(JSON.stringify(file), { stack: 's', dir: '/', env: {} })
  return { spec: services[0] as ServiceSpec, notes: JSON.stringify(findings) }
}
const router = 'traefik.http.routers.r'
const labelled = (rule: string, ...more: string[]) => read({ deploy: { labels: [`${router}.rule=${rule}`, ...more] } })

t.test('x-skein-routes has a short and a long form, and its TLS secret follows a rotation', async (t) => {
  const { spec } = read({
    'x-skein-routes': ['a.test/api', { host: 'b.test', port: 81, max_body: '1k', tls: { secret: 'pem' } }],
  })
  // `withGenerations` points a spec to the new name that a secret gets when its data changes.
  t.same(withGenerations(spec, 'secret', new Map([['pem', 'pem-2']])).routes, [
    { host: 'a.test', path: '/api' },
    { host: 'b.test', port: 81, bodyBytesMax: 1024, tls: { secret: 'pem-2' } },
  ])
  t.match(read({ 'x-skein-routes': [{ host: 'a b' }] }).notes, /x-skein-routes.*host name/)
})

t.test('Traefik rules of Host and PathPrefix become routes', async (t) => {
  t.same(labelled('Host(`a.test`) || (Host(`b.test`) && PathPrefix(`/x`))').spec.routes, [
    { host: 'a.test' },
    { host: 'b.test', path: '/x' },
  ])
  const more = [`${router}.tls.certResolver=le`, 'traefik.http.services.x.loadbalancer.server.port=81']
  t.same(labelled('Host(`a.test`)', ...more).spec.routes, [{ host: 'a.test', port: 81, tls: 'acme' }])
  for (const off of ['false', 'False', '0']) t.equal(labelled('Host(`a.test`)', `traefik.enable=${off}`).spec.routes, undefined)
})

t.test('a router with an unsupported restriction is reported, and gives no route', async (t) => {
  for (const { spec, notes } of [
    labelled('Host(`a.test`) && Method(`GET`)'),
    labelled('Host(`a.test`)', `${router}.middlewares=auth`),
    labelled('Host(`a.test`)', `${router}2.rule=PathPrefix("/admin")`, `${router}2.middlewares=auth`),
  ]) {
    t.equal(spec.routes, undefined)
    t.match(notes, 'write `x-skein-routes`')
  }
})

const second = `${router}2`

t.test('only public entry points without TLS options give routes', async (t) => {
  const a = [{ host: 'a.test' }]
  // Each row here and in the next test has labels to add to a router for a.test, and the expected routes or undefined for none.
  for (const [labels, routes] of [
    [[`${router}.entrypoints=web, WebSecure,http,https`], a],
    [[`${router}.entryPoints=vpn`], undefined],
    [[`${router}.entrypoints=web,vpn`], undefined],
    [[`${router}.entrypoints[0]=vpn`, `${router}.entrypoints[1]=web`], undefined],
    [[`${router}.tls.options=mtls@file`], undefined],
    [[`${second}.rule=Host("b.test")`, `${second}.entrypoints=vpn`], a],
    [[`${second}.rule=Host("a.test") && PathPrefix("/admin")`, `${second}.entrypoints=vpn`], undefined],
    [[`${second}.rule=Host("a.test")`, `${second}.tls.options=mtls`], undefined],
    [[`${second}.rule=HostRegexp(".+")`, `${second}.entrypoints=vpn`], undefined],
    [[`${router}.middlewares[0]=auth`], undefined],
    [[`${router}.middlewares=m`, 'traefik.http.middlewares.m.stripprefixregex.regex=/[a-z]+'], undefined],
    [[`${router}.middlewares=m@file`, 'traefik.http.middlewares.m.compress=true'], undefined],
  ] as const) {
    const { spec, notes } = labelled('Host(`a.test`)', ...labels)
    t.same(spec.routes, routes, labels.join(' '))
    if (routes === undefined) t.match(notes, 'write `x-skein-routes`')
  }
  const below = labelled('Host(`a.test`) && PathPrefix(`/open`)', `${second}.rule=Host("a.test")`, `${second}.entrypoints=vpn`)
  t.same(below.spec.routes, [{ host: 'a.test', path: '/open' }], 'a public part of a private host stays')
  t.match(labelled('Host(`a.test`)', `${router}.tls=true`).notes, 'a.test/ is served over plain HTTP')
  t.notMatch(labelled('Host(`a.test`)', `${router}.tls=true`, `${router}.tls.certresolver=le`).notes, 'plain HTTP')
})

t.test('a router that only redirects or blocks exposes nothing extra', async (t) => {
  const redirect = [
    `${router}.entrypoints=web`,
    `${router}.middlewares=up`,
    'traefik.http.middlewares.up.redirectscheme.scheme=https',
  ]
  const secure = (rule: string) => [`${second}.rule=${rule}`, `${second}.tls.certresolver=le`]
  const toNoop = `${second}.service=noop@internal`
  for (const [labels, routes] of [
    [[...redirect, ...secure('Host("a.test")')], [{ host: 'a.test', tls: 'acme' }]],
    [[...redirect, ...secure('Host("a.test") && PathPrefix("/open")')], [{ host: 'a.test', path: '/open', tls: 'acme' }]],
    [[...redirect, ...secure('Host("a.test") && ClientIP("10.0.0.0/8")')], undefined],
    [[...redirect, ...secure('Host("a.test") && !PathPrefix("/admin")')], undefined],
    [redirect, [{ host: 'a.test' }]],
    [[`${second}.rule=Host("a.test") && PathPrefix("/admin")`, toNoop], undefined],
    [[`${second}.rule=Host("a.test") && PathPrefix("/admin")`, `${second}.service=deny@file`], undefined],
    [[`${second}.rule=Host("a.test") && Path("/metrics")`, toNoop], undefined],
    [
      [`${second}.rule=PathPrefix("/admin")`, toNoop, `${second}.middlewares=z`, 'traefik.http.middlewares.z.compress=true'],
      undefined,
    ],
    [[`${second}.rule=HostRegexp(".+")`, `${second}.middlewares=up`, redirect[2] as string, toNoop], [{ host: 'a.test' }]],
  ] as const)
    t.strictSame(labelled('Host(`a.test`)', ...labels).spec.routes, routes, labels.join(' '))
  t.match(labelled('PathPrefix(`/`)', `${router}.tls.certresolver=le`).notes, 'served over plain HTTP', 'no host, no certificate')
})

t.test('StripPrefix is applied, or the router gives no route', async (t) => {
  for (const [path, prefixes, routes] of [
    ['/api', '/api', [{ path: '/api', stripPath: true }]],
    ['/api/', '/other,/api', [{ path: '/api/', stripPath: true }]],
    ['/api', '/other', [{ path: '/api' }]],
    ['/api', '/api/v1', [{ path: '/api' }, { path: '/api/v1', stripPath: true }]],
    ['/api', '/api,/api/v1', [{ path: '/api', stripPath: true }]],
    ['/api/v1', '/api', undefined],
  ] as const) {
    const labels = [`${router}.middlewares=s@swarm`, `traefik.http.middlewares.s.stripPrefix.prefixes=${prefixes}`]
    t.same(labelled(`PathPrefix("${path}")`, ...labels).spec.routes, routes, `${path} without ${prefixes}`)
  }
})

t.test('a deploy that would drop a live route is rejected, and suggests the x-skein-routes that keep it', async (t) => {
  // Deploys to a fake cluster with one more label and an optional service key, and returns the CLI's exit code.
  const deploy = (deps: FakeDeps, more: string, key = '') => {
    const labels = JSON.stringify([`${router}.rule=Host("a.test")`, `${router}.tls.certresolver=le`, more])
    writeFileSync(join(deps.cwd, 'stack.yml'), `services:\n  web:\n    command: x\n    deploy: {labels: ${labels}}\n    ${key}\n`)
    return run(deps, 'stack deploy --detach -c stack.yml s')
  }
  const deps = fakeDeps({ cwd: t.testdir() })
  const routes = () => deps.state.services.find(({ name }) => name === 's_web')?.spec.routes
  const vpn = `${router}.entrypoints=vpn`
  t.equal(await deploy(deps, `${router}.entrypoints=web`), 0)
  t.equal(await deploy(deps, `${router}.middlewares=unknown`), 1)
  t.equal(await deploy(deps, vpn), 1)
  const [, hint] = /a\.test\/ is served now.*?`(x-skein-routes: [^`]+)`/.exec(deps.err()) ?? []
  t.equal(await deploy(deps, vpn, hint), 0, deps.err())
  t.same(routes(), [{ host: 'a.test', tls: 'acme' }])
  t.equal(await deploy(deps, vpn, 'x-skein-routes: []'), 0)
  t.equal(routes(), undefined)
  t.equal(await deploy(deps, vpn), 0, 'the same labels are accepted once no live route would be lost')
})

t.test('x-skein-drain sets the drain time', async (t) => {
  t.equal(read({ 'x-skein-drain': '1m30s' }).spec.drainMs, 90_000)
  t.equal(read({ 'x-skein-drain': '0s' }).spec.drainMs, 0)
  t.match(read({ 'x-skein-drain': '25h' }).notes, /x-skein-drain.*86400000/)
})

t.test("the access rules of Traefik's entry points apply to their routers", async (t) => {
  const labels = [
    'traefik.http.middlewares.office.ipallowlist.sourcerange=10.0.0.0/8',
    'traefik.http.middlewares.z.compress=true',
  ]
  const web = { image: 'web', labels: [`${router}.rule=Host("a.test")`, `${router}.entrypoints=websecure`] }
  const [open, guarded] = [[{ host: 'a.test' }], [{ host: 'a.test', allow: ['10.0.0.0/8'] }]]
  for (const [keys, routes] of [
    [{ command: ['--entryPoints.websecure.http.middlewares=z,office@swarm'] }, guarded],
    [{ environment: { TRAEFIK_ENTRYPOINTS_WEBSECURE_HTTP_MIDDLEWARES: 'office@docker' } }, guarded],
    [{ command: '--entrypoints.websecure.http.middlewares auth@file' }, undefined],
    [{ command: '--entrypoints.websecure.http.tls.options=mutual@file' }, undefined],
    [{ command: '--entrypoints.admin.http.middlewares=auth@file' }, open],
  ] as const) {
    const file = { services: { web, proxy: { image: 'traefik:3', labels, ...keys } } }
    const { services } = parseStack(JSON.stringify(file), { stack: 's', dir: '/', env: {} })
    t.strictSame(services.find(({ name }) => name === 's_web')?.routes, routes, JSON.stringify(keys))
  }
})

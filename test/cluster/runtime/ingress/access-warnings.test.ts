/**
 * Tests the warnings for an HTTP route whose access rules (such as the IP list `allow`) or certificate would not work as the user
 * expects, for example because a published port bypasses the rules. A problem is one of skein's built-in alerts.
 */
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createPeer } from '../../../../lib/index.js'
import { acmeSecretName } from '../../../../lib/model/traffic/http-route.js'
import { eventually } from '../../../support/engine.js'
import { freePort } from '../../../support/ports.js'
import { selfSigned } from '../../../support/self-signed.js'
import { get } from '../../../support/web.js'

const [httpPort, httpsPort, published, acmePort] = [await freePort(), await freePort(), await freePort(), await freePort()]
const logged: string[] = []
const logger = { ...silentLogger, warn: (_: object, text: string) => void logged.push(text) }
const acme = { directory: `https://127.0.0.1:${acmePort}/production` }
const peer = await createPeer({
  name: 'a',
  listen: '127.0.0.1:0',
  publishAddress: '127.0.0.1',
  httpPort,
  httpsPort,
  logger,
  acme,
})
t.teardown(() => peer.stop({ timeoutMs: 0 }))
const idle = { mode: { replicas: 0 }, task: { command: ['true'] } }

t.test('a write that publishes the port of a protected route warns once', async (t) => {
  const routes = [{ host: 'admin.test', allow: ['10.0.0.0/8'] }]
  const { warnings } = await peer.services.create({ ...idle, name: 'admin', routes, ports: [{ published }] })
  t.match(warnings, [/admin: the published port \d+\/tcp bypasses the access rules of route admin.test/])
  t.ok(logged.includes(warnings?.[0] ?? ''))
  t.equal((await peer.services.update('admin', (spec) => ({ ...spec, labels: { a: 'b' } }))).warnings, undefined)
  await peer.services.remove('admin')
})

t.test('a deploy names the rule that it removes, and the port that it opens', async (t) => {
  const deploy = async (route: object, more = {}) => {
    const web = { command: 'true', deploy: { replicas: 0 }, 'x-skein-routes': [{ host: 'shop.test', ...route }], ...more }
    const { warnings } = await peer.stacks.deploy({ name: 'shop', text: JSON.stringify({ services: { web } }) }, { wait: false })
    return warnings.map(({ why }) => why)
  }
  const allow = ['10.0.0.0/8']
  t.strictSame(await deploy({}), [])
  await peer.services.update('shop_web', (spec) => ({ ...spec, routes: [{ host: 'shop.test', allow }] }))
  await t.rejects(deploy({}), { code: 'ERR_SKEIN_PRECONDITION', detail: { reason: 'access-rules' } })
  await deploy({ allow }, { environment: { A: '1' } })
  t.match(await deploy({}), [/shop_web: this deploy removes allow from route shop.test/])
  t.strictSame(await deploy({ allow }), [])
  t.match(await deploy({ allow }, { ports: [`${published}:${acmePort}`] }), [/bypasses the access rules/])
  await peer.stacks.remove('shop')
})

t.test('forwarded headers from an untrusted private address are a problem for a route with address rules', async (t) => {
  const routeOf = (name: string, more = {}) => ({
    ...idle,
    name,
    routes: [{ host: `${name}.test`, redirectTo: 'http://b.test', ...more }],
  })
  const allow = ['127.0.0.0/8']
  const request = (name: string, headers = {}) => get('127.0.0.1', `http://${name}.test:${httpPort}/`, { headers })
  for (const spec of [routeOf('open'), routeOf('direct', { allow }), routeOf('behind', { allow })])
    await peer.services.create(spec)
  await eventually('the routes are served', async () => (await request('behind').catch(() => undefined))?.headers.location)
  // Behind a load balancer that is not trusted, `allow` checks the balancer's address, so it would admit every client.
  const forwarded = { 'x-forwarded-for': '203.0.113.7' }
  await request('open', forwarded)
  await request('direct')
  await request('behind', forwarded)
  const listed = async () => (await peer.problems()).items.filter(({ id }) => id.startsWith('proxy/'))
  await eventually('it is listed', async () => (await listed()).length > 0)
  const problems = await listed()
  t.match(problems, [{ title: /^behind gets requests through a proxy/, remedy: /--trusted-proxy 127.0.0.1$/ }])
  t.equal(problems.length, 1)
  await peer.services.update('behind', () => routeOf('behind', { allow: ['127.0.0.1'] }))
  await eventually('allowing exactly the address of the balancer resolves the problem', async () => (await listed()).length === 0)
})

t.test('the leader warns about a certificate from a different ACME server', async (t) => {
  const issuers = { 'new.test': acme.directory, 'old.test': `https://127.0.0.1:${acmePort}/staging` }
  for (const [host, issuer] of Object.entries(issuers))
    await peer.secrets.create({
      name: acmeSecretName(host),
      data: selfSigned(`DNS:${host}`),
      labels: { 'skein.acme-directory': issuer },
    })
  await peer.services.create({ ...idle, name: 'site', routes: Object.keys(issuers).map((host) => ({ host, tls: 'acme' })) })
  const found = () => logged.filter((text) => text.includes('keeps its certificate'))
  await eventually('it is logged', () => found().length > 0)
  t.match(found().join('\n'), /^old.test keeps its certificate from .*staging.*skein certificate renew old.test$/)
})

/**
 * Tests the parts of the proxy's HTTP route options: access rules (guards), forward authentication, path normalisation,
 * compression and password checks. The catalog is a node's list of services and tasks.
 */
import * as fc from 'fast-check'
import t from 'tap'
import type { CatalogService } from '../../../../lib/model/traffic/catalog.js'
import { readUsers } from '../../../../lib/model/traffic/htpasswd.js'
import { Catalog } from '../../../../lib/runtime/discovery/index.js'
import { chooseCoding } from '../../../../lib/runtime/ingress/proxy/http/options/compress.js'
import { findService } from '../../../../lib/runtime/ingress/proxy/http/options/forward-auth.js'
import { loosePath } from '../../../../lib/runtime/ingress/proxy/http/options/other-spellings.js'
import { passwordChecks } from '../../../../lib/runtime/ingress/proxy/http/options/password-checks.js'

const service = (name: string, more: Partial<CatalogService> = {}): CatalogService => ({
  id: `${more.namespace ?? ''}${name}`,
  name,
  networks: [{ id: 'net', name: 'net' }],
  ports: [],
  ...more,
})

function catalogOf(services: readonly CatalogService[]): Catalog {
  const catalog = new Catalog()
  catalog.apply({ isComplete: true, services, tasks: [], removed: [] })
  return catalog
}

t.test('the protected routes that a leader of 0.10.0 has hidden are restored, and their stand-in is dropped', async (t) => {
  const routes = [
    { host: 'a.test', path: '/', portIndex: 0 },
    { host: 'a.test', path: '/admin', portIndex: 0, allow: ['::1'] },
    { host: 'b.test', path: '/', portIndex: 0, compress: true },
  ]
  const sent = [
    service('web', { routes: routes.slice(2), guarded: { routes } }),
    service('web-guarded', { isStandIn: true, routes: routes.slice(0, 2).map(({ allow, ...route }) => route) }),
  ]
  const copy = catalogOf(catalogOf(sent).snapshot().services)
  t.same(
    copy.services().map((each) => each.routes),
    [routes],
  )
})

t.test("forward auth finds its stack's service first, and none of another namespace", async (t) => {
  const inStack = (stack: string, name: string) => service(`${stack}_${name}`, { stack })
  const [requester, tenant] = [inStack('shop', 'web'), service('web', { namespace: 'team' })]
  const catalog = catalogOf([
    service('auth'),
    inStack('shop', 'auth'),
    inStack('sso', 'gate'),
    inStack('a', 'two'),
    inStack('b', 'two'),
  ])
  t.same(
    ['auth', 'gate', 'gate.sso'].map((name) => findService(catalog, requester, name).name),
    ['shop_auth', 'sso_gate', 'sso_gate'],
  )
  t.throws(() => findService(catalog, requester, 'two'), /several services/)
  for (const name of ['auth', 'gate', 'gate.sso']) t.throws(() => findService(catalog, tenant, name), /no service/)
})

t.test('every spelling of a path is normalised to that path, or treated as ambiguous', async (t) => {
  const escaped = (text: string) => text.replace(/./g, (each) => `%${each.charCodeAt(0).toString(16)}`)
  const letter = (each: string) => fc.constantFrom(each, each.toUpperCase(), escaped(each), escaped(escaped(each)))
  const slash = fc.constantFrom('/', '//', '\\', '%2f', '%5C', ';a=b/', '/./', '/x/..%2f')
  const spelled = fc.tuple(...[...'/api/key'].map((each) => (each === '/' ? slash : letter(each))))
  const holds = fc.property(spelled, (parts) => (loosePath(`/${parts.join('')}`) ?? '/api/key') === '/api/key')
  await t.resolves(fc.assert(holds, { seed: 1, numRuns: 500 }))
})

t.test('the content encoding follows the q-values in Accept-Encoding', async (t) => {
  const cases = {
    'gzip, br': 'br',
    'br;q=0.5, GZIP': 'gzip',
    '*': 'gzip',
    'gzip;q=0, *': undefined,
    identity: undefined,
    'br;q=x': undefined,
  }
  for (const [accepted, coding] of Object.entries(cases)) t.equal(chooseCoding(accepted), coding, accepted)
})

t.test('a user list accepts only supported hashes, and its errors never quote a line', async (t) => {
  const bcrypt = (cost: string) => `$2y$${cost}$${'a'.repeat(53)}`
  t.same(readUsers(`# team\r\nann:${bcrypt('05')}:comment\r\n\r\n`), {
    hashes: new Map([['ann', bcrypt('05')]]),
    fault: undefined,
  })
  t.match(readUsers(`ann:${bcrypt('31')}`).fault, 'use at most 14')
  const holds = fc.property(fc.string({ unit: fc.constantFrom(...':$\n #', 'hush', '$apr1$', '{SHA}') }), (text) => {
    const { hashes, fault } = readUsers(text)
    return hashes.size === 0 && fault?.includes('hush') === false
  })
  await t.resolves(fc.assert(holds, { seed: 1, numRuns: 500 }))
})

t.test('pending password guesses are bounded, and delay another route by only one check', async (t) => {
  const order: string[] = []
  // Queues a check for the route `owner`. Returns undefined if the client has too many pending checks.
  const check = (owner: string, client: string) =>
    passwordChecks
      .check({ owner, client, password: Buffer.from('x'), hash: `$2y$04$${'a'.repeat(53)}` })
      ?.then(() => order.push(owner))
  const guesses = Array.from({ length: 20 }, () => check('flooded', 'one')).filter((each) => each !== undefined)
  t.equal(guesses.length, 8)
  await Promise.all([...guesses, check('other', 'two'), check('flooded', 'two')])
  t.same([order.indexOf('other'), order.length], [1, 10])
})

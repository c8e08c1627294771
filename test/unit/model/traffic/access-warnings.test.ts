/**
 * Tests the warnings about an HTTP route's access rules, such as a password or an IP allowlist: a published port bypasses them, a
 * deploy removes or changes them, or they see a proxy's address instead of the client's.
 */
import t from 'tap'
import type { Route, ServiceSpec } from '../../../../lib/index.js'
import { openPortWarnings } from '../../../../lib/model/traffic/open-ports.js'
import { droppedGuardWarnings } from '../../../../lib/model/traffic/route-guards.js'
import { treatsProxyAsClient } from '../../../../lib/model/traffic/untrusted-proxy.js'

const login = { basicAuth: { secret: 'users' } }
const specOf = (route: Route, ports: ServiceSpec['ports'] = []): ServiceSpec => ({
  name: 'web',
  task: { image: 'web' },
  ports,
  routes: [{ host: 'a.test', port: 3000, ...route }],
})

t.test("a port is named if it leads to a protected route's target from outside the node", async (t) => {
  // Columns: the route's options, the service's ports, and the expected number of warnings. The route's target port is 3000.
  const cases: [Route, ServiceSpec['ports'], number][] = [
    [login, ['8080:3000'], 1],
    [login, ['3000'], 1],
    [login, [{ target: 3000, published: 8080, mode: 'host' }], 1],
    [login, ['127.0.0.1:8080:3000', '8081:3000'], 1],
    [{ deny: ['10.0.0.1'] }, ['10.0.0.2:8080:3000'], 1],
    [login, [], 0],
    [login, ['127.0.0.1:8080:3000'], 0],
    [login, ['2222:22', '3000:3000/udp'], 0],
    [{ rateLimit: { requests: 1 } }, ['8080:3000'], 0],
  ]
  for (const [route, ports, count] of cases)
    t.equal(openPortWarnings(undefined, specOf(route, ports)).length, count, JSON.stringify([route, ports]))
  const open = specOf(login, ['8080:3000'])
  t.match(openPortWarnings(specOf({}, ['8080:3000']), open), [/8080\/tcp bypasses.*a\.test.*`port: 3000`/], 'a new password')
  t.strictSame(openPortWarnings(open, open), [])
})

t.test('a deploy warns about the rules that it removes or changes, except for routine changes', async (t) => {
  // Columns: the route before and after, and the expected warning. `users-2` counts as a new version of the secret `users`.
  const cases: [Route, Route, RegExp][] = [
    [login, {}, /removes basicAuth/],
    [{ ...login, path: '/admin' }, {}, /removes basicAuth from route a.test\/admin/],
    [{ allow: ['10.0.0.1'] }, { allow: ['10.0.0.0/8'] }, /changes allow/],
    [login, { basicAuth: { secret: 'guests' } }, /changes basicAuth/],
    [login, { basicAuth: { secret: 'users-2' } }, /^$/],
    [{ rateLimit: { requests: 1 } }, { rateLimit: { requests: 2 } }, /^$/],
    [{}, login, /^$/],
  ]
  for (const [was, now, message] of cases) t.match(droppedGuardWarnings(specOf(was), specOf(now)).join(), message)
})

t.test('only a private address that the rules do not name counts as a mistaken proxy', async (t) => {
  // Columns: the route's options, the address of a proxy in front of skein, and whether the route would treat all clients behind
  // it as one. An `allow` entry for exactly that address counts as deliberate.
  const cases: [Route, string, boolean][] = [
    [{ allow: ['10.0.0.0/8'] }, '10.0.0.5', true],
    [{ deny: ['203.0.113.7'] }, 'fd00::1', true],
    [{ allow: ['10.0.0.5'], rateLimit: { requests: 1 } }, '10.0.0.5', true],
    [{ allow: ['10.0.0.5/32'] }, '10.0.0.5', false],
    [{ allow: ['10.0.0.0/8'] }, '203.0.113.7', false],
    [login, '10.0.0.5', false],
  ]
  for (const [route, address, expected] of cases)
    t.equal(treatsProxyAsClient(route, address), expected, JSON.stringify([route, address]))
})

/**
 * Tests the helpers with which a deploy moves routes, ports and volumes (a service's "claims") to another service. A "lent" route
 * is one that the old service keeps in its new spec until its successor takes over.
 */
import t from 'tap'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import {
  cannotRunTogether,
  claimsConflict,
  claimsOf,
  withOutgoingRoutes,
  withoutClaimed,
} from '../../../../lib/model/traffic/handover.js'

const [process, container] = [{ command: ['x'] }, { image: 'x' }]
const taskOf = (spec: ServiceSpec) => resolveServiceSpec(spec).resolved.task

t.test('a service gives up its routes and published ports without a change of its tasks', async (t) => {
  for (const shape of [
    { task: process, routes: [{ host: 'a.test' }] },
    { task: process, ports: [{ published: 80 }], routes: [{ host: 'a.test', port: 80 }] },
    { task: container, routes: [{ host: 'a.test', port: 3000 }] },
    { task: container, ports: ['80:80', '53:53/udp'] },
  ]) {
    const spec = { name: 'a', ...shape }
    const claims = claimsOf(spec)
    // `withoutClaimed` removes from a spec the routes and published ports that these claims want.
    const rest = withoutClaimed(spec, [claims])
    // Two services with these claims conflict until one gives them up, but their tasks could run at the same time.
    t.strictSame(
      [claimsConflict(claims, claims), claimsConflict(claimsOf(rest), claims), cannotRunTogether(claims, claims)],
      [true, false, false],
    )
    t.strictSame(taskOf(rest), taskOf(spec))
  }
})

t.test('a service keeps the claims that no other service wants', async (t) => {
  const spec = { name: 'a', task: process, ports: [{ published: 80 }], routes: [{ host: 'a.test', port: 80 }] }
  const rest = claimsOf(withoutClaimed(spec, [claimsOf({ name: 'b', task: process, ports: [{ published: 80 }] })]))
  t.strictSame([rest.routes, rest.published], [['a.test/'], []])
})

t.test('a lent route whose port is gone uses the port of the wider route, and is dropped if there is none', async (t) => {
  const site = { host: 'a.test', port: 8080 }
  const admin = { host: 'a.test', path: '/admin', allow: ['10.0.0.0/8'] }
  const next = { name: 'a', task: container, routes: [site] }
  for (const port of [8080, 9000, 'office']) {
    // Adds the lent routes to the new spec, which has only port 8080 and no route for b.test.
    const lent = withOutgoingRoutes(next, [
      { ...admin, port },
      { ...admin, host: 'b.test', port: 9000 },
    ])
    t.strictSame(lent.routes, [site, { ...admin, port: 8080 }])
    t.strictSame(taskOf(lent), taskOf(next))
  }
})

t.test('two services cannot run together if both bind the same host port or write the same volume', async (t) => {
  const mounting = (readOnly: boolean) =>
    claimsOf({ name: 'a', task: { ...container, mounts: [{ type: 'volume', source: 'data', target: '/data', readOnly }] } })
  const bound = claimsOf({ name: 'a', task: process, ports: ['80:80'] })
  t.strictSame(
    [
      cannotRunTogether(bound, bound),
      cannotRunTogether(mounting(false), mounting(false)),
      cannotRunTogether(mounting(false), mounting(true)),
    ],
    [true, true, false],
  )
})

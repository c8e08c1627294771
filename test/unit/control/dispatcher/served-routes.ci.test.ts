/**
 * Tests which service serves an HTTP route, and with which access rules and certificate, during a rollout or while the route
 * moves to another service (its successor). A route is "pending" while one service declares it but another still serves it; the
 * operation `routes.switch` completes the move.
 */
import assert from 'node:assert/strict'
import t from 'tap'
import { isSkeinError } from '../../../../lib/base/errors.js'
import { seededRandom } from '../../../../lib/base/random.js'
import type { ProblemContext } from '../../../../lib/control/manager/problem-context.js'
import { findSwitches } from '../../../../lib/features/routes/switch-problems.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'
import { acmeSecretName, type Route, routeKey } from '../../../../lib/model/traffic/http-route.js'
import { ServedSite } from '../../../support/served-site.js'
import { found, newestLevel, node, openHarness } from '../../protocol/store/harness.js'

const [host, nodeId] = ['shop.test', 'node00000000']
const [staff, users, allow] = [{ secret: 'staff' }, { secret: 'users' }, ['10.0.0.0/8']]
const admin = { path: '/admin', basicAuth: staff }
const idOf = (name: string) => name.padEnd(12, '0').slice(0, 12)

interface Write {
  /** The image. Changing it requires new tasks. */
  readonly version?: string
  /** Makes the write part of a handover, and lists the addresses that the service keeps serving until a successor takes over. */
  readonly keeps?: readonly string[] | undefined
  readonly stack?: string
  readonly ports?: readonly string[]
}

/**
 * A cluster in which `web` runs with these routes.
 * `write` creates or updates a service. `at(path)` returns how a request would be routed, and
 * `who(...paths)` the service's name and access rules for each path. The route `{}` covers the whole host.
 */
async function shop(first: readonly Route[]) {
  const { store, submit } = await openHarness()
  await submit(found, newestLevel, ...node(nodeId))
  const site = new ServedSite(store)
  const secret = (name: string) =>
    submit({ op: 'secret.create', id: idOf(name), name, labels: {}, sealed: new Uint8Array(64).fill(1) })
  for (const name of ['staff', 'users', 'pem']) await secret(name)
  const write = (name: string, routes: readonly Route[], { version = 'one', keeps, stack = 'shop', ports = [] }: Write = {}) => {
    const spec = {
      name,
      labels: { [stackLabel]: stack },
      task: { image: version },
      ports,
      routes: routes.map((route) => ({ host, ...route })),
    }
    const op = store.view().serviceByName(name) ? 'service.update' : 'service.create'
    return submit({ op, id: idOf(name), spec, ...(keeps && { handover: { keeps } }) })
  }
  await write('web', first)
  await submit({ op: 'tasks.create', service: idOf('web'), specVersion: 1, slotFrom: 1, slotTo: 1, desired: 'running' })
  const tasks = [...store.view().tasks()].map(({ handle }) => handle)
  await submit({ op: 'tasks.assign', tasks, nodes: [nodeId] })
  await submit({ op: 'tasks.observe', updates: tasks.map((task) => ({ task, state: 'running', message: '' })) })
  const at = (path: string, name = host) => site.request(name, path)
  const who = (...paths: string[]) => paths.map((path) => [at(path)?.service.name, ...(at(path)?.rules ?? [])].join(' '))
  const perform = (op: 'routes.switch' | 'routes.release' | 'service.remove', name: string) => submit({ op, id: idOf(name) })
  return { store, submit, site, secret, write, at, who, perform }
}

t.test('a broader route serves a pending path with the access rules of both routes', async (t) => {
  const { write, who, perform, store } = await shop([{ allow }])
  await write('office', [admin])
  t.same(who('/', '/admin'), ['web allow', 'web allow basicAuth'])
  t.match(who('/ADMIN'), [/^web .*basicAuth/])
  // `findSwitches` lists the alerts about pending routes.
  t.match([...findSwitches({ view: store.view() } as ProblemContext)], [{ detail: 'shop.test/admin stays with web' }])
  await perform('routes.switch', 'office')
  t.same(who('/admin'), ['office basicAuth'])
  t.same([...findSwitches({ view: store.view() } as ProblemContext)], [])
})

t.test('a pending path admits nobody if the access rules of both routes cannot be combined', async (t) => {
  for (const wider of [{ basicAuth: users }, { path: '/app', stripPath: true }]) {
    const { write, at } = await shop([wider])
    await write('office', [{ ...admin, path: '/app/admin' }])
    const { route, service } = at('/app/admin') ?? {}
    t.equal(
      service?.users?.find(({ secret }) => secret === route?.basicAuth?.secret)?.text,
      '',
      'the route requires a password, and its list of users is empty',
    )
  }
})

t.test('a route applies at once if it needs no new tasks', async (t) => {
  const { write, who } = await shop([{}])
  await write('api', [{ host: 'api.test' }])
  await write('api', [{ path: '/api' }])
  t.same(who('/api'), ['api'])
  await t.rejects(write('api', [{ path: '/api', assets: '/assets' }]), /expected a path below \/api/)
})

t.test('only one successor in the stack may declare a taken route, which returns if it is removed', async (t) => {
  const { write, who, perform } = await shop([{}])
  const taken = { code: 'ERR_SKEIN_PORT_IN_USE' }
  await t.rejects(write('next', [{}]), taken)
  await t.rejects(write('next', [{}], { keeps: [], stack: 'other' }), taken)
  await write('next', [{ allow }], { keeps: [] })
  await t.rejects(write('third', [{}], { keeps: [] }), taken)
  t.same(who('/'), ['web allow'])
  await perform('routes.switch', 'next')
  await write('web', [{}], { version: 'two' })
  t.same(who('/'), ['next allow'])
  await perform('service.remove', 'next')
  t.same(who('/'), ['web'])
})

t.test('a service keeps a protected path for a successor that comes later', async (t) => {
  const { write, who, perform, submit } = await shop([{}, admin])
  await write('web', [{}], { keeps: [`${host}/admin`], version: 'two' })
  await t.rejects(submit({ op: 'secret.remove', id: idOf('staff') }), /used by web/)
  await write('office', [admin], { keeps: [] })
  t.same(who('/admin', '/ADMIN'), ['web basicAuth', 'web basicAuth'])
  await perform('routes.switch', 'office')
  t.same(who('/admin', '/ADMIN'), ['office basicAuth', 'web basicAuth'])
})

t.test('old tasks keep their basic authentication, whichever way the new version removes it', async (t) => {
  // Each case has the routes of the old version, those of the new version, and the path and host of a request.
  const cases: Record<string, [readonly Route[], readonly Route[], path: string, host?: string]> = {
    'for another rule': [[admin], [{ path: '/admin', allow }], '/admin'],
    'for a wider login': [[{ basicAuth: users }, admin], [{ basicAuth: users }], '/admin'],
    'by an open path below': [[admin], [admin, { path: '/admin/open' }], '/admin/open'],
    'by a more specific host': [[{ ...admin, host: '*' }], [{ ...admin, host: '*' }, {}], '/admin'],
    'by another host': [[{}, admin], [{ host: 'new.test' }], '/admin', 'new.test'],
    'by another prefix': [[{ ...admin, stripPath: true }], [{ path: '/panel', stripPath: true }], '/panel'],
  }
  for (const [name, [before, after, path, other]] of Object.entries(cases)) {
    const { write, at } = await shop(before)
    await write('web', after, { version: 'two' })
    t.same(at(path, other)?.route.basicAuth, staff, name)
  }
})

t.test('an edited password applies to old tasks, and so does a setting that replaces no task', async (t) => {
  const { write, at } = await shop([admin])
  await write('web', [{ ...admin, basicAuth: users }], { version: 'two' })
  t.same(at('/admin')?.route.basicAuth, users)
  await write('web', [{ ...admin, stripPath: true }], { version: 'two' })
  t.match(at('/admin/x')?.deliveries, [{ path: '/x' }])
})

t.test('a certificate follows its route to a successor until ACME has replaced it', async (t) => {
  const { write, at, perform, submit, secret } = await shop([{ tls: { secret: 'pem' } }])
  await write('next', [{ tls: 'acme' }], { keeps: [] })
  await perform('service.remove', 'web')
  t.match(at('/'), { service: { name: 'next' }, certificate: 'pem', redirects: true })
  await t.rejects(submit({ op: 'secret.remove', id: idOf('pem') }), /used by next/)
  await secret(acmeSecretName(host))
  await submit({ op: 'routes.certified', host })
  t.equal(at('/')?.certificate, acmeSecretName(host))
})

t.test('a host keeps its certificate if only a pending route names it', async (t) => {
  const { write, at } = await shop([{ tls: { secret: 'pem' } }])
  await write('api', [{ path: '/api', tls: { secret: 'pem' } }])
  await write('web', [{}])
  t.match(at('/api'), { service: { name: 'web' }, certificate: 'pem', redirects: true })
})

t.test('a plain site stays on HTTP until it has a certificate, except for paths that require a password', async (t) => {
  for (const [name, routes] of Object.entries<Route[]>({ web: [{ tls: 'acme' }, admin], office: [{ ...admin, tls: 'acme' }] })) {
    const { write, at } = await shop([{}])
    await write(name, routes)
    t.same([at('/')?.redirects, at('/admin')?.redirects], [false, true], name)
  }
})

t.test('after any writes, one service serves each declared address, and declared authentication applies', async (t) => {
  let shared = 0
  for (let seed = 1; seed <= 30; seed++) {
    const random = seededRandom(seed)
    const any = <T>(...items: T[]): T => items[Math.floor(random() * items.length)] as T
    const { store, site, write, perform, at } = await shop([{}])
    for (let step = 0; step < 50; step++) {
      const name = any('web', 'api', 'next')
      const routes = [{}, admin, { path: '/api' }].filter(() => random() < 0.5)
      const options = {
        version: any('one', 'two'),
        ports: any([], ['8000:80']),
        keeps: any(undefined, [], [`${host}/admin`, '8000/tcp']),
      }
      const op = any<Parameters<typeof perform>[0]>(
        'routes.switch',
        'routes.release',
        name === 'web' ? 'routes.switch' : 'service.remove',
      )
      await (random() < 0.6 ? write(name, routes, options) : perform(op, name)).catch((error: unknown) => {
        if (!isSkeinError(error, 'ERR_SKEIN_PORT_IN_USE') && !isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
      })
      const [services, entries, where] = [[...store.view().services()], site.catalog.services(), `seed ${seed}, step ${step}`]
      const served = entries.flatMap(({ routes = [], ports }) => [
        ...routes.map(routeKey),
        ...ports.flatMap(({ published }) => published ?? []),
      ])
      assert.equal(new Set(served).size, served.length, where)
      for (const { spec, served: state } of services) {
        if (state?.waiting) shared++
        assert(!spec.ports?.length || served.includes(8000), where)
        for (const { path = '/', basicAuth } of spec.routes ?? []) assert(basicAuth ? at(path)?.route.basicAuth : at(path), where)
      }
    }
  }
  t.ok(shared > 200)
})

/**
 * Tests deploys that rename or split a service, so that its routes, ports or volumes pass to another service.
 * `onSite(seed, test)` runs three simulated hosts on virtual time, and `site.running()` lists their containers as `service:tag`.
 * An image with the tag `bad` crashes.
 */
import t from 'tap'
import { fileOf, onSite } from './site.js'

const prune = { prune: true }
const update = { monitor: '1s', 'x-skein-skip-port-check': true }
/** A Compose service with an HTTP route. `more` overrides its keys, and `deploy` those of its deploy section. */
const routed = (more = {}, deploy = {}) => ({
  image: 'registry.test/web:v1',
  'x-skein-routes': [{ host: 'shop.test', port: 80 }],
  deploy: { update_config: update, restart_policy: { condition: 'none' }, ...deploy },
  ...more,
})
const stackOf = (services: object, name = 'shop') => ({ name, text: JSON.stringify({ services }, null, 1) })

t.test('a tenant at its quota and without ports renames a routed service', (t) =>
  onSite(1, async (site) => {
    await site.admin.namespaces.create({ name: 'shop', hosts: ['shop.test'], quota: { services: 2 } })
    const { stacks } = site.admin.namespace('shop')
    await stacks.deploy(stackOf({ web: routed() }))
    await t.rejects(stacks.deploy(stackOf({ site: routed() })), { code: 'ERR_SKEIN_PORT_IN_USE', message: /--prune/ })
    await t.rejects(stacks.deploy(stackOf({ web: routed() }, 'blog')), /taken by service shop_web.*nothing was changed/)
    await t.rejects(stacks.deploy(stackOf({ bad: routed({ image: 'registry.test/web:bad' }) }), prune), {
      code: 'ERR_SKEIN_TASKS_EXHAUSTED',
    })
    const next = stackOf({ site: routed({}, { update_config: { ...update, 'x-skein-canary': { percent: 20 } } }) })
    const plan = await stacks.plan(next, prune)
    const done = await stacks.deploy(next, prune)
    t.strictSame(done.removed, ['shop_bad', 'shop_web'])
    t.strictSame(
      done.services.map(({ service }) => service.spec),
      plan.services.map(({ spec }) => spec),
    )
  }),
)

t.test('a rename keeps the autoscaled count', (t) =>
  onSite(1, async (site) => {
    const { stacks, services } = site.admin
    const scaled = (min: number) =>
      routed({}, { restart_policy: {}, 'x-skein-autoscale': { min, max: 5, requests_per_second: 10 } })
    await stacks.deploy(stackOf({ web: scaled(3) }))
    await stacks.deploy(stackOf({ site: scaled(1) }), prune)
    t.equal((await services.get('shop_site')).running, 3)
  }),
)

t.test('a tenant at its route and port quotas renames a service, also after a failed attempt', (t) =>
  onSite(1, async (site) => {
    const quota = { services: 1, routes: 1, ports: 1 }
    await site.admin.namespaces.create({ name: 'shop', hosts: ['shop.test'], ports: ['8000'], quota })
    const { stacks } = site.admin.namespace('shop')
    const published = (tag: string) => routed({ image: `registry.test/web:${tag}`, ports: ['8000:80'] })
    await stacks.deploy(stackOf({ web: published('v1') }))
    await t.rejects(stacks.deploy(stackOf({ site: published('bad') }), prune), { code: 'ERR_SKEIN_TASKS_EXHAUSTED' })
    t.match(await stacks.deploy(stackOf({ site: published('v2') }), prune), { removed: ['shop_web'] })
    t.match(await stacks.deploy(stackOf({ front: published('v3') }), prune), { removed: ['shop_site'] })
  }),
)

t.test('a repeated split keeps the version that serves the path until the new service works', (t) =>
  onSite(1, async (site) => {
    const { stacks } = site.admin
    const split = (tag: string, attempt: number) =>
      stackOf({
        web: routed({ image: 'registry.test/web:v2' }),
        api: routed({
          image: `registry.test/api:${tag}`,
          environment: { attempt },
          healthcheck: { test: ['CMD', 'true'] },
          'x-skein-routes': [{ host: 'shop.test', path: '/api', port: 80 }],
        }),
      })
    await stacks.deploy(stackOf({ web: routed() }))
    for (const attempt of [1, 1, 2]) {
      await t.rejects(stacks.deploy(split('bad', attempt)))
      await site.sleep(10_000)
      t.strictSame(site.running(), ['shop_web:v1'])
    }
    await stacks.deploy(split('v2', 3))
    t.strictSame(site.running(), ['shop_api:v2', 'shop_web:v2'])
  }),
)

t.test('a rename replaces an unfinished successor whose health check uses the port of its route', (t) =>
  onSite(1, async (site) => {
    await site.admin.namespaces.create({ name: 'shop', hosts: ['shop.test'], allow: ['process'] })
    const { stacks } = site.admin.namespace('shop')
    await stacks.deploy(stackOf({ web: routed() }))
    const kinds = { container: {}, process: { image: undefined, command: 'web', 'x-skein-routes': [{ host: 'shop.test' }] } }
    for (const [kind, more] of Object.entries(kinds)) {
      const stuck = routed(
        { ...more, healthcheck: { 'x-skein-http': { path: '/up' } } },
        { placement: { constraints: ['node.name == none'] } },
      )
      await t.rejects(stacks.deploy(stackOf({ stuck }), { ...prune, deadlineMs: 5_000 }), { code: 'ERR_SKEIN_NOT_CONVERGED' })
      t.match(await stacks.deploy(stackOf({ [kind]: routed() }), prune), { converged: true, removed: { length: 2 } }, kind)
    }
  }),
)

t.test('a service that crashes soon after its start never gets the path of an unchanged service', (t) =>
  onSite(1, async (site) => {
    const { stacks } = site.admin
    const routes = [{ host: 'shop.test', path: '/api', port: 80 }]
    const split = (tag: string) =>
      stackOf({ web: routed(), api: routed({ image: `registry.test/api:${tag}`, 'x-skein-routes': routes }) })
    // True while `api` declares the path, but `web` still serves it.
    const isPending = () => site.leader?.peer?.manager.store.view().serviceByName('shop_api')?.served?.waiting !== undefined
    await stacks.deploy(stackOf({ web: routed() }))
    await t.rejects(stacks.deploy(split('bad')))
    await site.sleep(10_000)
    t.ok(isPending())
    await stacks.deploy(split('v1'))
    t.notOk(isPending(), 'the path has moved when the deploy ends')
  }),
)

t.test('a service stops before the service that it now depends on gets its volume', (t) =>
  onSite(1, async (site) => {
    const { stacks } = site.admin
    const volumes = ['data:/data']
    const fileOf = (services: object) => ({ name: 'shop', text: JSON.stringify({ services, volumes: { data: {} } }) })
    const split = (tag: string) =>
      fileOf({
        web: routed({ image: 'registry.test/web:v2', depends_on: ['db'] }),
        db: routed({ image: `registry.test/db:${tag}`, volumes, 'x-skein-routes': undefined }),
      })
    const seen = new Set<string>()
    // Record the running containers at each of the simulation's checks. The two users of the volume must never run together.
    site.checker.check = () => void seen.add(site.running().join())
    await stacks.deploy(fileOf({ web: routed({ volumes }) }))
    await t.rejects(stacks.deploy(split('bad')))
    await site.until(() => site.running().join() === 'shop_web:v1')
    await stacks.deploy(split('v1'))
    t.strictSame(site.running(), ['shop_db:v1', 'shop_web:v2'])
    t.ok(seen.has('shop_db:v1'))
    t.strictSame(
      [...seen].filter((running) => /db.*web:v1/.test(running)),
      [],
    )
  }),
)

t.test('a rename succeeds at each moment of a rollback of the old service', (t) =>
  onSite(1, async (site) => {
    const { stacks } = site.client()
    await stacks.deploy(fileOf({ db0: 'v0' }))
    for (let round = 0; round < 12; round++) {
      await stacks.deploy(fileOf({ [`db${round}`]: 'bad' }), { wait: false })
      await site.sleep(round * 150)
      t.match(await stacks.deploy(fileOf({ [`db${round + 1}`]: 'v0' }), prune), { removed: [`app_db${round}`] })
    }
  }),
)

t.test('takeFrom moves a domain in a namespace without ports, and publishes none', (t) =>
  onSite(1, async (site) => {
    await site.admin.namespaces.create({ name: 'shop', hosts: ['shop.test', 'new.test'] })
    const { stacks, services } = site.admin.namespace('shop')
    await stacks.deploy(stackOf({ web: routed() }, 'old'))
    await stacks.deploy(stackOf({ web: routed({ 'x-skein-routes': [{ host: 'new.test', port: 80 }] }) }, 'new'))
    const [{ spec, version }, { routes = [] }] = [await services.get('new_web'), (await services.get('old_web')).spec]
    await services.replace('new_web', { ...spec, routes }, version, { takeFrom: ['old_web'] })
    const [old, taker] = [await services.get('old_web'), await services.get('new_web')]
    t.strictSame(
      [taker.spec.routes, old.spec.routes ?? [], old.ports?.filter(({ published }) => published) ?? []],
      [routes, [], []],
    )
  }),
)

t.test("takeFrom leaves the old service's probe on its port", (t) =>
  onSite(1, async (site) => {
    const { services } = site.admin
    const [task, route] = [{ image: 'registry.test/web:v1' }, { host: 'shop.test', port: 80 }]
    const routes = [route, { host: 'api.test', port: 81 }]
    await services.create({
      name: 'old',
      mode: { replicas: 0 },
      task: { ...task, health: { http: { path: '/health' } } },
      routes,
    })
    const { spec, version } = await services.create({
      name: 'new',
      mode: { replicas: 0 },
      task,
      routes: [{ ...route, host: 'new.test' }],
    })
    await services.replace('new', { ...spec, routes: [route] }, version, { takeFrom: ['old'] })
    t.match((await services.get('old')).spec, { routes: { length: 1 }, task: { health: { http: { port: 80 } } } })
  }),
)

/**
 * Tests stack deploys that move an HTTP route from one service (the holder) to another (the successor). The holder must keep a
 * route with an access rule, here the IP list `allow` on /admin, until the successor has it. Otherwise the route for the whole
 * host would serve that path unprotected.
 */
import { once } from 'node:events'
import t from 'tap'
import { inlineDriver, type Service } from '../../../../lib/index.js'
import { startPeer } from '../../../support/cluster.js'

const functions = {
  async serve({ signal }: { readonly signal: AbortSignal }) {
    if (!signal.aborted) await once(signal, 'abort')
  },
  crash: () => Promise.reject(new Error('no database')),
}
const service = (command: string, ...routes: object[]) => ({
  'x-skein-driver': 'inline',
  'x-skein-routes': routes,
  command,
  deploy: { update_config: { monitor: '100ms', failure_action: 'rollback', 'x-skein-skip-port-check': true } },
})

t.test('a route with an access rule stays with its holder if the successor is rolled back', async (t) => {
  const { stacks, services } = await startPeer(t, { drivers: [inlineDriver({ functions })], httpPort: 0 })
  const deploy = (web: object, office: object, o = {}) =>
    stacks.deploy({ name: 'shop', text: JSON.stringify({ services: { web, office } }) }, o)
  const [site, own] = [{ host: 'shop.test' }, { host: 'office.test' }]
  const admin = { ...site, path: '/admin', allow: ['10.0.0.0/8'] }
  // Its pre-deploy command fails, so its update is rolled back.
  const successor = { ...service('serve', own, admin), environment: { TAG: '2' }, 'x-skein-pre-deploy': { command: 'crash' } }
  await deploy(service('serve', site, admin), service('serve', own))
  for (const [name, office, wait] of [
    ['without a wait', successor, false],
    ['as a dependency', { ...successor, depends_on: ['web'] }, true],
  ] as const) {
    await t.rejects(deploy(service('serve', site), office, { wait }), { code: 'ERR_SKEIN_ROLLED_BACK' })
    t.match((await services.get('shop_web')).spec.routes, [site, admin], name)
  }
  const open = { ...site, path: '/admin' }
  await deploy(service('serve', site, open), service('serve', own))
  const dependant = { ...successor, ...service('serve', own, open), depends_on: ['web'] }
  await t.rejects(deploy(service('serve', site), dependant), { code: 'ERR_SKEIN_ROLLED_BACK' })
  const rival = { name: 'rival', task: { driver: 'inline', command: ['serve'] }, routes: [open] }
  await t.rejects(services.create(rival), /admin is taken by service shop_web/, 'an open route stays with its holder too')
})

t.test('a dependency is updated first, and drops its protected route only after the successor has it', async (t) => {
  const peer = await startPeer(t, { drivers: [inlineDriver({ functions })], httpPort: 0 })
  const deploy = (services: object) => peer.stacks.deploy({ name: 'shop', text: JSON.stringify({ services }) })
  const site = { host: 'shop.test' }
  const admin = { ...site, path: '/admin', allow: ['10.0.0.0/8'] }
  await deploy({ web: service('serve', site, admin) })
  const { version: since } = await peer.services.list()
  const files = {
    web: { ...service('serve', site), environment: { TAG: '2' } },
    office: { ...service('serve', admin), depends_on: ['web'] },
  }
  await deploy(files)
  // Records the order in which `office` gains /admin and `web` loses it.
  const movedAt = new Map<string, number>()
  for await (const change of peer.watch({ kinds: ['service'], since })) {
    if (change.type !== 'set') continue
    const { name, spec } = change.object as Service
    const holds = spec.routes?.some(({ path }) => path === '/admin') ?? false
    // The changes of one write have fractional versions that round up to the same integer.
    if (holds === (name === 'shop_office') && !movedAt.has(name)) movedAt.set(name, Math.ceil(change.version))
    if (movedAt.size === 2) break
  }
  t.strictSame([...movedAt.keys()], ['shop_office', 'shop_web'])
  t.match(await deploy(files), { unchanged: { length: 2 } })
})

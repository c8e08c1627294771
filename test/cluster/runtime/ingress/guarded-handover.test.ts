/**
 * Tests that the real proxy keeps enforcing the access rule of /admin when a deploy moves that route from `web` to `office` (the
 * successor), also if the deploy fails. The wider route is the one for the whole host, which has no access rule.
 */
import t from 'tap'
import { startPeer } from '../../../support/cluster.js'
import { freePort } from '../../../support/ports.js'
import { get } from '../../../support/web.js'

const server = "require('node:http').createServer((_, response) => response.end()).listen(process.env.PORT)"
const service = (...routes: object[]) => ({
  'x-skein-driver': 'process',
  'x-skein-routes': routes,
  command: [process.execPath, '-e', server],
  deploy: { update_config: { monitor: '100ms', failure_action: 'rollback' } },
})
const [site, own] = [{ host: 'shop.test' }, { host: 'office.test' }]
/** The test connects from loopback, so 403 proves that this rule is enforced. */
const admin = { ...site, path: '/admin', allow: ['10.0.0.0/8'] }
/** A change whose pre-deploy command fails, which fails the deploy. */
const failing = { environment: { TAG: '2' }, 'x-skein-pre-deploy': { command: [process.execPath, '-e', 'process.exit(1)'] } }
const dependant = { ...service(own, admin), depends_on: ['web'] }
const ports = [{ published: await freePort() }]

// Columns: the test's name, and the stack's services before and after the move.
for (const [name, before, after] of [
  [
    'a dependency gives up a port too',
    { web: { ...service(site, admin), ports }, office: service(own) },
    { web: service(site), office: { ...dependant, ports } },
  ],
  [
    'only the next version of a dependency has the wider route',
    { web: service(admin), office: service(own) },
    { web: service(site), office: dependant },
  ],
  [
    'the successor has the wider route',
    { web: service(own, admin), office: service(site) },
    { web: service(own), office: service(site, admin) },
  ],
] as const)
  t.test(name, async (t) => {
    const httpPort = await freePort()
    const peer = await startPeer(t, { httpPort })
    const deploy = (services: object) => peer.stacks.deploy({ name: 'shop', text: JSON.stringify({ services }) })
    const statusOf = async (path: string) => (await get('127.0.0.1', `http://${site.host}${path}`, { port: httpPort })).status
    await deploy(before)
    await t.rejects(deploy({ ...after, office: { ...after.office, ...failing } }), { code: 'ERR_SKEIN_ROLLED_BACK' })
    t.equal(await statusOf('/admin'), 403)
    const broken = { ...service(), ...failing }
    await t.rejects(deploy({ ...after, broken }), 'an unrelated service fails the deploy, so web keeps the route')
    t.match((await peer.services.get('shop_web')).spec.routes?.at(-1), admin)
    t.same(await Promise.all(['/', '/admin', '/ADMIN'].map(statusOf)), [200, 403, 403])
    await peer.services.remove('shop_broken')
    await deploy(after)
    t.equal(await statusOf('/admin'), 403)
    t.match(await deploy(after), { unchanged: { length: 2 } })
  })

/**
 * Tests how a deploy decides which of a stack's networks are routed, which means that containers on different hosts connect
 * directly through WireGuard. The services have no tasks. `system/frontends/servers/long-routed` runs real containers.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { networkRoutes } from '../../../../lib/frontends/docker-api/networks.js'
import { inlineDriver } from '../../../../lib/index.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'
import type { EngineStore } from '../../../../lib/runtime/drivers/engine-store.js'
import { missingNetTool } from '../../../../lib/runtime/drivers/net-tools.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { clock, connect, eventually, freshDir, startPeer } from '../../support.js'

const app = { image: `registry.test/app@sha256:${'0'.repeat(64)}`, deploy: { replicas: 0 } }
const dnsrr = { deploy: { replicas: 0, endpoint_mode: 'dnsrr' } }
const routed = { 'x-skein-routed': true }

/** One service on all the networks. */
function shop(networks?: object, more?: object) {
  const services = { app: { ...app, networks: networks && Object.keys(networks), ...more } }
  return { name: 'shop', text: JSON.stringify({ name: 'shop', services, networks }) }
}

async function setUp(t: Test) {
  const peer = await startPeer(t, { listen: '127.0.0.1:0' })
  const [cwd, env] = [freshDir(t), { SKEIN_CONNECT: await peer.invite('manager') }]
  const skein = async (line: string, source = shop()) => {
    writeFileSync(join(cwd, 'compose.yaml'), source.text)
    const deps = fakeDeps({ cwd, env, clock, connect })
    return { code: await run(deps, line), output: deps.out() + deps.err() }
  }
  const routedNames = async () => (await peer.networks.list()).items.flatMap((each) => (each.routed ? each.name : [])).sort()
  return { peer, stacks: peer.stacks, skein, routedNames }
}

t.test('--routed routes the default network, and the stack keeps that until it is removed', async (t) => {
  const { peer, stacks, skein, routedNames } = await setUp(t)
  const subnet = /network shop_default: routed, subnet (10\.\S+)/.exec((await skein('stack plan --routed')).output)?.[1]
  t.strictSame(await routedNames(), [])
  t.match(await skein('stack deploy -c compose.yaml shop --routed'), { code: 0, output: `with the subnet ${subnet}` })
  t.match(await stacks.plan(shop()), { hasChanges: false })
  await stacks.deploy(shop({ back: {}, local: { 'x-skein-routed': false } }))
  await stacks.rollback('shop')
  await stacks.remove('shop', { keepSettings: true })
  await stacks.deploy(shop({ front: {}, local: { 'x-skein-routed': false } }))
  // Create networks through the Docker-compatible API. Only the one labelled with this stack becomes routed.
  const create = networkRoutes({ cluster: peer } as never).find(({ pattern }) => pattern === 'POST /networks/create')
  for (const stack of ['shop', 'blog'])
    await create?.handle({ body: async () => ({ Name: `${stack}_docker`, Labels: { [stackLabel]: stack } }) } as never)
  t.strictSame(await routedNames(), ['shop_back', 'shop_default', 'shop_docker', 'shop_front'])
  await stacks.remove('shop')
  await stacks.deploy(shop())
  t.strictSame(await routedNames(), [])
})

t.test('a plan names the nodes that cannot run the tasks of a new routed network', async (t) => {
  const { peer, stacks, skein } = await setUp(t)
  const [empty, programs] = [freshDir(t), freshDir(t)]
  for (const name of ['wg', 'ip', 'iptables-restore']) writeFileSync(join(programs, name), '', { mode: 0o755 })
  for (const [name, path] of Object.entries({ bare: empty, prepared: programs })) {
    const obstacle = missingNetTool(['wg', 'ip', 'iptables-restore'], path)
    const calls: Partial<EngineStore['calls']> = {
      surveyHost: async () => ({ machines: [], networks: [] }),
      surveyNetworks: async () => ({ ranges: [], addresses: [], ...(obstacle && { obstacle }) }),
    }
    const store = { calls: calls as EngineStore['calls'], connect() {} }
    const drivers = [{ ...inlineDriver({ functions: {} }), name: 'docker', abilities: ['images', 'networks'] as const, store }]
    await startPeer(t, { name, join: await peer.invite('worker'), drivers })
    await eventually(`${name} is ready`, async () => (await peer.nodes.get(name)).state === 'ready')
  }
  const { output } = await skein('stack plan --routed')
  t.match(output, /warning: bare cannot run tasks on a routed network: wg is missing; install wireguard-tools/)
  t.notMatch(output, /prepared/)
  t.notMatch((await stacks.plan(shop())).warnings.join(), /routed/)
})

t.test('x-skein-routed routes one network, with its subnet and MTU', async (t) => {
  const { peer, stacks, skein, routedNames } = await setUp(t)
  const back = {
    ...routed,
    ipam: { config: [{ subnet: '10.9.0.0/24' }] },
    driver_opts: { 'com.docker.network.driver.mtu': 1300 },
  }
  await stacks.deploy(shop({ back }))
  await stacks.deploy(shop({ back, front: {} }, dnsrr))
  t.strictSame(await routedNames(), ['shop_back'])
  t.match(await peer.networks.get('shop_back'), { subnet: '10.9.0.0/24', routing: { mtu: 1300 } })
  t.equal((await peer.services.get('shop_app')).spec.endpointMode, 'dnsrr')
  t.match(await stacks.deploy(shop({ back, front: {} })), { updated: ['shop_app'] })
  await t.rejects(stacks.deploy(shop({ back: {} })), { message: /shop_back exists and is routed.*\n.*x-skein-routed: true/ })
  await t.rejects(stacks.deploy(shop({ first: routed, clash: back })), { message: /10\.9\.0\.0/ })
  t.strictSame(await routedNames(), ['shop_back'], 'a clash is found before the first write')
  t.match(await skein('stack config', shop({ back })), { code: 0, output: 'x-skein-routed: true' })
  t.match(await skein('stack export --kubernetes', shop({ back }, dnsrr)), { code: 0, output: /endpoint_mode/ })
})

t.test('a network that is not routed fails the deploy, and the printed conversion works', async (t) => {
  const { stacks, skein, routedNames } = await setUp(t)
  await stacks.deploy(shop())
  const { code, output } = await skein('deploy -y --routed', shop({ extra: {}, default: {} }))
  t.strictSame([code, await routedNames(), (await stacks.history('shop')).items.length], [1, [], 1])
  const [, name, stop, flag, remove] =
    /networks\.default\.name to (.+)\n.*skein (.+)\n.*with (.+)\n.*skein (.+)/.exec(output) ?? []
  for (const line of [stop, `deploy -y --routed ${flag}`, remove])
    t.match(await skein(String(line), shop({ default: { name } })), { code: 0 })
  t.strictSame(await routedNames(), [name])
  await t.rejects(stacks.rollback('shop'), /shop_default/)
})

t.test('a network that cannot be routed causes an error or a warning', async (t) => {
  const { peer, stacks } = await setUp(t)
  const external = (name: string) => shop({ [name]: { external: true, ...routed } })
  await peer.networks.create({ name: 'plain' })
  await t.rejects(stacks.deploy(external('plain')), /plain has `x-skein-routed: true`, but is not routed/)
  await t.rejects(stacks.deploy(external('bus')), /skein network create --routed bus/)
  await peer.networks.create({ name: 'bus', routed: true })
  t.match(await stacks.deploy(external('bus')), { created: ['shop_app'] })
  t.match(await stacks.plan(shop({ plain: { external: true } }), { routed: true }), { warnings: [{ why: /has no effect/ }] })
  const apart = shop({ default: { driver_opts: { 'com.docker.network.bridge.enable_icc': 'false' } } })
  await t.rejects(stacks.deploy(apart, { routed: true }), /shop_default: .*enable_icc=false/)
  await t.rejects(stacks.deploy(shop(), { routed: 'yes' as never }), { code: 'ERR_SKEIN_INVALID_OPTION' })
  await peer.namespaces.create({ name: 'team' })
  await t.rejects(peer.namespace('team').stacks.plan(shop(), { routed: true }), { code: 'ERR_SKEIN_OVER_QUOTA' })
})

t.test('plans and first deploys suggest --routed on several nodes', async (t) => {
  const { peer, skein } = await setUp(t)
  const suggests = async (line: string) =>
    (await skein(line, shop({ default: { driver: 'overlay' } }))).output.includes('--routed')
  t.equal(await suggests('stack plan'), false)
  await startPeer(t, { join: await peer.invite('worker') })
  t.notMatch((await skein('stack plan')).output, 'routed')
  t.strictSame([await suggests('deploy -y'), await suggests('deploy -y'), await suggests('stack plan')], [true, false, true])
})

t.test('a plan warns that a rename stops members together', async (t) => {
  const { stacks, skein } = await setUp(t)
  const member = (volume: string) => ({ ...app, image: app.image.replace('/app', '/etcd'), volumes: [`${volume}:/data`] })
  const file = (services: object) => ({
    name: 'shop',
    text: JSON.stringify({ name: 'shop', services, volumes: { a: {}, b: {} }, networks: { default: routed } }),
  })
  await stacks.deploy(file({ one: member('a'), two: member('b') }))
  t.notMatch((await skein('stack plan --prune', file({ one: member('a'), two: member('b') }))).output, /a rename/)
  t.match(await skein('stack plan --prune', file({ first: member('a'), second: member('b') })), {
    output: /warning: shop_one, shop_two: a rename stops members at once/,
  })
})

t.test('a plan names each group of members', async (t) => {
  const { skein } = await setUp(t)
  const member = { ...app, image: app.image.replace('/app', '/etcd') }
  const text = JSON.stringify({ name: 'shop', services: { one: member, two: member, app }, networks: { default: routed } })
  t.match(await skein('stack plan', { name: 'shop', text }), { output: /shop_one, shop_two are members of one group/ })
})

// Tests upgrading a running cluster of release 0.4.0, and that workers still on that release receive nothing that they would
// misinterpret. `ReleaseYard` runs peers as processes of that release, or of this build (`this`). A tenant is the user of a
// namespace other than `default`. The level numbers the features that all managers support, and rises once the last is upgraded.
import t from 'tap'
import { releaseLevel } from '../../../../lib/base/version.js'
import { connect, processDriver } from '../../../../lib/index.js'
import { lacksRelease } from '../../../support/earlier-releases.js'
import { freePorts } from '../../../support/ports.js'
import { get, webTask } from '../../../support/web.js'
import { type ReleasePeer, ReleaseYard, startWriter } from '../../releases.js'
import { eventually, startPeer } from '../../support.js'

const withoutRelease = lacksRelease('0.4.0')

t.setTimeout(600_000)
const testOptions = { skip: withoutRelease, timeout: 240_000 }

t.test(
  'a cluster of 0.4.0 upgrades peer by peer, and refuses a new field by name until the last manager is done',
  testOptions,
  async (t) => {
    const yard = new ReleaseYard('0.4.0')
    t.teardown(() => yard.close())
    const flags = ['--no-docker', '--publish-address', '127.0.0.1']
    const peers = new Map<string, ReleasePeer>([['m1', await yard.start('0.4.0', 'm1', '--invite', ...flags)]])
    const { manager = '', worker = '' } = peers.get('m1')?.ready.invite ?? {}
    for (const name of ['m2', 'm3', 'w1'])
      peers.set(name, await yard.start('0.4.0', name, '--join', name === 'w1' ? worker : manager, ...flags))
    const upgrade = async (name: string): Promise<void> => {
      await peers.get(name)?.end('SIGTERM')
      await yard.start('this', name, ...flags)
    }
    await using client = await connect(manager, { discover: true })
    await eventually('three voters', async () => (await client.clusterStatus()).quorum.voters === 3)
    const spec = {
      name: 'web',
      mode: { replicas: 2 },
      task: { command: ['sleep', '1000'] },
      placement: { constraints: ['node.role==worker'] },
      update: { monitorMs: 100 },
    }
    await client.services.create(spec, { wait: true, deadlineMs: 60_000 })
    const load = await startWriter(manager)
    await using lock = await client.locks.acquire('held', { leaseMs: 30_000 })
    for (const name of ['m1', 'm2']) await upgrade(name)
    const newer = { ...spec, ports: [{ name: 'http' }], drainMs: 1_000 }
    await t.rejects(
      client.services.update('web', () => newer),
      { message: /^drainMs(: unknown key| of web: .*level 5.*m3)/ },
    )
    await client.services.update('web', () => ({ ...spec, task: { command: ['sleep', '2000'] } }), {
      wait: true,
      deadlineMs: 60_000,
    })
    const running = async () =>
      (await client.tasks.list()).items.filter(({ desired }) => desired === 'running').map(({ id }) => id)
    const before = await running()
    await upgrade('m3')
    await eventually('the level rises', async () => (await client.clusterStatus()).level === releaseLevel)
    t.strictSame(await running(), before, 'no task was replaced')
    await upgrade('w1')
    await client.services.update('web', () => newer, { wait: true, deadlineMs: 60_000 })
    await load.stop()
    t.strictSame(await load.missing(), [], 'every acknowledged write is there')
    t.equal(lock.signal.reason, undefined)
  },
)

t.test(
  'a 0.4.0 worker runs no tenant task, and does not confuse services of the same name in different namespaces',
  testOptions,
  async (t) => {
    const yard = new ReleaseYard('0.4.0')
    t.teardown(() => yard.close())
    const peer = await startPeer(t, { name: 'new', drivers: [processDriver()], publishAddress: '127.0.0.1' })
    await yard.start('0.4.0', 'old', '--join', await peer.invite('worker'), '--no-docker', '--publish-address', '127.0.0.2')
    const [port = 0] = await freePorts(1)
    await peer.namespaces.create({ name: 'shop', allow: ['process'], ports: [String(port)] })
    const shop = peer.namespace('shop')
    const node = (script: string) => ({ command: [process.execPath, '-e', script] })
    const web = (text: string) => ({
      name: 'web',
      task: node(`http.createServer((_, response) => response.end('${text}')).listen(process.env.PORT)`),
      update: { monitorMs: 100 },
    })
    await peer.services.create({ ...web('default'), ports: [{}] }, { wait: true })
    await shop.services.create({ ...web('shop'), mode: { replicas: 2 }, ports: [{ published: port }] }, { wait: true })
    t.strictSame(
      (await shop.tasks.list()).items.map(({ nodeName }) => nodeName),
      ['new', 'new'],
    )
    const textAt = (address: string) => fetch(`http://${address}`).then((response) => response.text(), String)
    await eventually('the old worker serves the published port', async () => (await textAt(`127.0.0.2:${port}`)) === 'shop')

    const caller = node(`(function ask() {
    fetch('http://' + process.env.SKEIN_SVC_WEB.replace('http://', '')).then((r) => r.text()).then(console.log, () => setTimeout(ask, 50))
  })(); setInterval(() => {}, 1e6)`)
    // Columns: the caller's namespace, its node, and the namespace whose `web` must respond.
    const callers = [
      [peer, 'old', 'default'],
      [peer, 'new', 'default'],
      [shop, 'new', 'shop'],
    ] as const
    for (const [cluster, name] of callers)
      await cluster.services.create({ name, task: caller, placement: { constraints: [`node.name==${name}`] } })
    for (const [cluster, name, expected] of callers) {
      const lines: string[] = []
      await eventually(`${name} has called web`, async () => {
        for await (const { text } of cluster.services.logs(name)) lines.push(text)
        return lines.length > 0
      })
      t.equal(lines[0], expected, `on ${name}`)
    }
    await eventually("the tenant's endpoints are known", async () => (await shop.services.endpoints('web')).items.length === 2)
    const { host, port: local } = await peer.endpoints.address('web')
    t.equal(await textAt(`${host}:${local}`), 'default')
    const { id } = await shop.services.get('web')
    t.strictSame([peer.endpoints.list().filter(({ service }) => service === id), peer.endpoints.pick(id)], [[], undefined])
  },
)

t.test(
  'a worker of 0.4.0 does not serve a route with an access rule, even under another spelling of its path',
  testOptions,
  async (t) => {
    const yard = new ReleaseYard('0.4.0')
    t.teardown(() => yard.close())
    const [httpPort = 0] = await freePorts(1)
    const peer = await startPeer(t, { name: 'new', drivers: [processDriver()], publishAddress: '127.0.0.1', httpPort })
    const flags = ['--no-docker', '--publish-address', '127.0.0.2', '--http-port', String(httpPort)]
    await yard.start('0.4.0', 'old', '--join', await peer.invite('worker'), ...flags)
    const routes = [{}, { host: 'a.test' }, { host: 'a.test', path: '/admin', allow: ['::1'] }]
    const spec = { task: webTask, update: { monitorMs: 100 } }
    await peer.services.create({ ...spec, name: 'wide', routes: routes.slice(0, 1) }, { wait: true })
    await peer.services.create(
      { ...spec, name: 'web', routes: [...routes.slice(1), { host: 'b.test', sticky: true, path: '/b', stripPath: true }] },
      { wait: true },
    )
    const request = (node: string, target: string) =>
      get(node, `http://${target.replace('/', `:${httpPort}/`)}`).catch(() => undefined)
    for (const node of ['127.0.0.1', '127.0.0.2'])
      await eventually(`${node} serves the open host`, async () => (await request(node, 'b.test/b/x'))?.seen.url === '/x')
    const responses = ['127.0.0.1', '127.0.0.2'].flatMap((node) =>
      ['a.test/admin', 'a.test/ADMIN'].map((target) => request(node, target)),
    )
    // The new node enforces the IP allow list. The old one cannot, so it must not serve the route at all.
    t.same(
      (await Promise.all(responses)).map((response) => response?.status),
      [403, 403, 503, 503],
    )
  },
)

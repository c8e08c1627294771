/** Tests when a container gets Docker's network aliases, which stand in for the node's DNS server. */
import t from 'tap'
import { silentLogger } from '../../../../../../lib/base/logger.js'
import { ContainerDns } from '../../../../../../lib/runtime/drivers/docker/network/container-dns.js'
import { reconnectNetworks } from '../../../../../../lib/runtime/drivers/docker/reuse/stopped-container.js'

const aliases = ['db', 'tasks.db']
const bridge = { network: 'n', device: 'br0', subnet: { first: 10 * 2 ** 24, size: 256 } }
const network = { id: 'id', name: 'shop', aliases, bridge }
const nodeServer = '10.0.0.129'

t.test("a container without the node's DNS server keeps its aliases, and so do its neighbours", async (t) => {
  const join = async (present: string[], isNeeded: boolean) => {
    const host = { names: { async setContainer() {} }, logger: silentLogger }
    const task = { id: 'db.1.1', service: 'db', spec: { networks: [{ id: 'n', name: 'shop' }] } }
    const info = { OperatingSystem: 'Debian', SecurityOptions: [] }
    return (await new ContainerDns(host as never, () => isNeeded).join(task, [network], info as never, present)).networks
  }
  for (const present of [[], ['10.9.0.129']]) t.strictSame(await join(present, false), [{ ...network, needsAliases: true }])
  t.strictSame(await join([nodeServer], true), [network])
  t.strictSame(await join([nodeServer], false), [{ ...network, aliases: [] }])
})

t.test('a stopped container is reconnected only if its aliases must change', async (t) => {
  for (const present of [[], aliases])
    for (const wanted of [[], aliases]) {
      const paths: string[] = []
      const engine = { call: async (_method: string, path: string) => paths.push(path) }
      const container = { NetworkSettings: { Networks: { shop: { NetworkID: 'id', Aliases: ['0123456789ab', ...present] } } } }
      await reconnectNetworks(engine as never, container as never, [{ ...network, aliases: wanted }])
      t.strictSame(paths, present.length === wanted.length ? [] : ['/networks/shop/disconnect', '/networks/shop/connect'])
    }
})

t.test("a node that cannot isolate refuses a namespace's container, unless it is told to allow that", async (t) => {
  const join = (isWalled: boolean, allowUnisolated: boolean) => {
    const host = { names: { async setContainer() {} }, logger: silentLogger, statusChanged() {} }
    const task = { id: 'db.1.1', service: 'db', spec: { networks: [{ id: 'n', name: 'shop' }] } }
    const info = { OperatingSystem: 'Debian', SecurityOptions: ['name=rootless'] }
    const dns = new ContainerDns(host as never, () => false, { allowUnisolated })
    return dns.join(task, [{ ...network, bridge: { ...bridge, isWalled } }], info as never)
  }
  await t.rejects(join(true, false), /cannot isolate namespaces: .*rootless.*--allow-unisolated/)
  await t.resolves(join(true, true))
  await t.resolves(join(false, false))
})

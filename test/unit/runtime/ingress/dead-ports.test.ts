/**
 * The proxy is a separate process that can outlive its peer, the node's main skein process. Tests that it then closes dead ports,
 * the published ports with no reachable task, so that clients try another node. It reopens them when the peer returns. `aloneMs`
 * is the time without the peer.
 */
import { once } from 'node:events'
import { createServer } from 'node:net'
import t from 'tap'
import { systemClock } from '../../../../lib/base/system.js'
import type { CatalogService } from '../../../../lib/model/traffic/catalog.js'
import { otherNodesOf } from '../../../../lib/runtime/ingress/other-nodes.js'
import { NodeProxy } from '../../../../lib/runtime/ingress/proxy/node-proxy.js'
import { closesDeadPorts } from '../../../../lib/runtime/ingress/proxy/orphaned.js'
import { eventuallyBy } from '../../../support/eventually.js'
import { freePorts } from '../../../support/ports.js'

const eventually = eventuallyBy(systemClock)

await t.test('ports close only after a while, and only if clients have another node', async (t) => {
  t.ok(closesDeadPorts({ aloneMs: 10_000, hasOtherNodes: true }))
  t.notOk(closesDeadPorts({ aloneMs: 9_000, hasOtherNodes: true }))
  t.notOk(closesDeadPorts({ aloneMs: 1e9, hasOtherNodes: false }))
})

await t.test('a dead port closes beside a working one, and its failure to reopen is reported', async (t) => {
  const [dead, working] = (await freePorts(2)) as [number, number]
  const proxy = new NodeProxy({ cluster: `c${process.pid}`, node: 'a', name: 'a' }, (async () => {}) as never)
  t.teardown(() => proxy.stop())
  const serviceOf = (id: string, published: number): CatalogService => ({
    id,
    name: id,
    networks: [],
    ports: [{ target: 80, published, protocol: 'tcp', mode: 'ingress' }],
  })
  const taskOf = (id: string, node: string) => ({ id, service: id, node, address: '', state: 'ready' as const })
  const listen = async (port: number) => {
    const server = createServer().listen(port, '127.0.0.1')
    t.teardown(() => void server.close())
    await once(server, 'listening')
    return server
  }
  proxy.setOtherNodes(
    otherNodesOf({ id: 'a', address: '127.0.0.1:1' }, [{ id: 'b', address: '127.0.0.1:2', state: 'alive' }], '127.0.0.1'),
  )
  // `db` runs on this node, `a`. The only task of `web` is on node `b`, to which the proxy has no connection.
  proxy.setTask('db', { service: 'db', ports: [], ownHost: undefined })
  const [services, tasks] = [
    [serviceOf('web', dead), serviceOf('db', working)],
    [taskOf('web', 'b'), taskOf('db', 'a')],
  ]
  proxy.updateCatalog({ isComplete: true, services, tasks, removed: [] })
  // `ping` returns the ports that could not be opened, or undefined while one is still being opened.
  await eventually('the ports are open', async () => proxy.ping())

  proxy.closeDeadPorts(10_000)
  const otherListener = await eventually('the dead port is free', () => listen(dead))
  await t.rejects(listen(working), { code: 'EADDRINUSE' })

  proxy.peerReturned()
  t.match(await eventually('a report', async () => proxy.ping()), [{ why: String(dead), isIntended: false }])
  otherListener.close()
  await eventually('the port is open again', async () => proxy.ping()?.length === 0)
  await t.rejects(listen(dead), { code: 'EADDRINUSE' })
})

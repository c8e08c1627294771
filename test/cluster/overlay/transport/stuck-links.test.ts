/**
 * Tests `LinkPool.suspect`, which checks the connection to a peer and replaces it if it no longer responds. That applies only to
 * kept peers: those that `keep` has told the pool to stay connected to.
 */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import t, { type Test } from 'tap'
import type { LinkPool } from '../../../../lib/overlay/transport/index.js'
import { eventOf, makeHost, type Network, networks, Pools, until } from '../../../unit/overlay/transport/support.js'

const network = networks().find(({ name }) => name === 'ws') as Network
const [smaller, larger] = ['000000000aaa', 'zzzzzzzzzzzz']

/** A proxy that can freeze its current connections. Later connections work normally. */
async function freezable(t: Test, target: string): Promise<{ readonly address: string; freeze(): () => void; count(): number }> {
  const sockets: Socket[] = []
  let count = 0
  const server = createServer((near) => {
    count++
    const [host, port] = target.split(':')
    const far = connect({ host: host as string, port: Number(port) })
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      from.on('error', () => to.destroy())
      from.pipe(to)
      sockets.push(from)
    }
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    freeze: () => {
      const frozen = [...sockets]
      for (const socket of frozen) socket.unpipe().pause()
      return () => {
        // The two sockets of each proxied connection are adjacent in the list, so `at ^ 1` is a socket's partner.
        for (const [at, socket] of frozen.entries()) socket.pipe(frozen[at ^ 1] as Socket)
      }
    },
    count: () => count,
  }
}

/** Two pools linked through the freezing proxy, and their link events from then on. */
async function linked(t: Test, dialler: string, acceptor: string) {
  const pools = new Pools(t, network)
  const handlers = { 'control.ping': async () => 'pong' }
  const server = await pools.listen('server', makeHost({ node: acceptor, handlers }))
  const proxy = await freezable(t, server.address)
  const client = pools.client('client', makeHost({ node: dialler, handlers }))
  const up = Promise.all([eventOf(client, 'up'), eventOf(server, 'up')])
  client.keep(acceptor, proxy.address)
  await up
  const events: string[] = []
  for (const [pool, other] of [
    [client, acceptor],
    [server, dialler],
  ] as const)
    pool.observe(
      (event) =>
        'node' in event && event.node === other && events.push(`${pool === client ? 'dialler' : 'acceptor'} ${event.type}`),
    )
  return { client, server, proxy, events, ping: (pool: LinkPool, node: string) => pool.call(node, 'control.ping', null) }
}

t.test('a stuck link is replaced at once, and only the end that suspected it gets events', async (t) => {
  const { client, server, proxy, events, ping } = await linked(t, smaller, larger)
  const before = client.link(larger)
  proxy.freeze()
  const call = ping(client, larger)
  client.suspect(larger)
  client.suspect(larger)
  await t.rejects(call, { code: 'ERR_SKEIN_LINK_LOST' })
  t.not(client.link(larger), before)
  t.equal(await ping(client, larger), 'pong')
  t.equal(await ping(server, smaller), 'pong')
  t.equal(proxy.count(), 2, 'dialled once')
  t.same(events, ['dialler down', 'dialler up'])
})

t.test('a suspected link is not replaced if it responds, even late', async (t) => {
  const { client, proxy, events, ping } = await linked(t, larger, smaller)
  const before = client.link(smaller)
  for (let times = 0; times < 3; times++) {
    client.suspect(smaller)
    await ping(client, smaller)
  }
  const thaw = proxy.freeze()
  const call = ping(client, smaller)
  client.suspect(smaller)
  thaw()
  t.equal(await call, 'pong')
  t.equal(client.link(smaller), before)
  t.equal(proxy.count(), 1)
  t.same(events, [])
})

t.test('a peer that is not kept or is gone is not dialled', async (t) => {
  const { client, server, proxy } = await linked(t, smaller, larger)
  server.suspect(smaller)
  client.suspect('nobody000000')
  const down = eventOf(client, 'down')
  client.forget(larger)
  await down
  client.suspect(larger)
  t.equal(proxy.count(), 1)
})

t.test('stopping the pool cancels the check of a suspected link', async (t) => {
  const { client, proxy } = await linked(t, smaller, larger)
  proxy.freeze()
  client.suspect(larger)
  await client.stop()
  await until(() => client.links.length === 0)
  t.equal(proxy.count(), 1)
})

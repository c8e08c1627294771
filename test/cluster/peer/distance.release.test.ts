/**
 * Tests that a client connected to a follower switches to the leader, saving a round trip per write. Every connection to the real
 * managers passes through a relay that adds 100 ms per round trip.
 */
import { once } from 'node:events'
import { type AddressInfo, connect as connectTcp, createServer, type Socket } from 'node:net'
import t from 'tap'
import { connect, type Peer } from '../../../lib/index.js'
import { freshDir, startPeer } from '../../support/cluster.js'
import { eventually } from '../../support/engine.js'
import { freePort } from '../../support/ports.js'

const oneWayMs = 50
t.setTimeout(300_000)

function pipeWithDelay(from: Socket, to: Socket): void {
  from.setNoDelay().on('error', () => undefined) // `close` follows
  from.on('data', (chunk) => setTimeout(() => to.write(chunk), oneWayMs))
  from.on('close', () => setTimeout(() => to.destroy(), oneWayMs))
}

async function distantAddress(port: number): Promise<string> {
  const relay = createServer((outer) => {
    const inner = connectTcp(port, '127.0.0.1')
    pipeWithDelay(outer, inner)
    pipeWithDelay(inner, outer)
  })
  await once(relay.listen(0, '127.0.0.1').unref(), 'listening')
  return `127.0.0.1:${(relay.address() as AddressInfo).port}`
}

/** Load can only add time, so the fastest call best reflects the network latency. */
async function fastestMs(call: () => Promise<unknown>, count: number): Promise<number> {
  const times: number[] = []
  while (times.length < count) {
    const beginMs = performance.now()
    await call()
    times.push(performance.now() - beginMs)
  }
  return Math.min(...times)
}

t.test('a client that first reaches a follower needs at most 2.3 round trips for a put', async (t) => {
  const peers: Peer[] = []
  let join: string | undefined
  while (peers.length < 3) {
    const port = await freePort()
    const nodeOptions = { dir: freshDir(t), listen: `127.0.0.1:${port}`, advertise: await distantAddress(port) }
    const peer = await startPeer(t, { ...nodeOptions, ...(join && { join }) })
    peers.push(peer)
    join ??= await peer.invite('manager')
  }
  await eventually('all vote', () => peers.every((peer) => peer.status().quorum.voters === 3))
  const leaderLast = peers.toSorted((a, b) => Number(a.status().leading) - Number(b.status().leading))
  await using client = await connect(`${join?.replace(/@.*/, '')}@${leaderLast.map(({ address }) => address).join(',')}`)
  const put = () => client.kv.put('key', 'value')
  // A put takes one round trip to the leader and one for replication. Forwarding by a follower adds a third.
  const detourMs = await fastestMs(put, 2)
  const directMs = await fastestMs(put, 40)
  const tripMs = await fastestMs(() => client.clusterStatus(), 10)
  t.ok(detourMs > 2.7 * tripMs, `at first ${(detourMs / tripMs).toFixed(2)} round trips`)
  t.ok(directMs <= 2.3 * tripMs, `then ${(directMs / tripMs).toFixed(2)}`)
})

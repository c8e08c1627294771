/**
 * Tests replacing managers that have no data directory. Such a manager is a new node on every start, so a stopped one must not
 * remain as a dead Raft voter. `expect: 3` makes three peers with the same token bootstrap a cluster together, and `managers`
 * sets how many of them vote.
 */
import t from 'tap'
import { connect, createPeer, makeFoundingToken, type Peer } from '../../../lib/index.js'
import { eventually } from '../../support/cluster.js'
import { freePorts } from '../../support/ports.js'
import { ChildProcessPeer } from '../child-process-peer.js'

t.setTimeout(600_000)

for (const managers of [undefined, 1]) {
  t.test(`identical processes in memory can be restarted in turn, with managers: ${managers}`, async (t) => {
    const ports = await freePorts(3)
    const join = `skein://${makeFoundingToken()}@${ports.map((port) => `127.0.0.1:${port}`).join(',')}`
    const up = (at: number): Promise<Peer> =>
      createPeer({
        join,
        expect: 3,
        name: `n${at}`,
        listen: `127.0.0.1:${ports[at]}`,
        ...(managers && { managers }),
      })
    const peers = await Promise.all([0, 1, 2].map(up))
    t.teardown(() => Promise.all(peers.map((peer) => peer.stop())))
    await (peers[0] as Peer).kv.put('kept', 'yes')
    for (const at of [0, 1, 2, 0]) {
      await (peers[at] as Peer).stop()
      peers[at] = await up(at)
    }
    const last = peers[0] as Peer
    t.equal(Buffer.from((await last.kv.get('kept'))?.value ?? []).toString(), 'yes')
    t.same((await last.nodes.list()).items.map(({ name }) => name).sort(), ['n0', 'n1', 'n2'], 'names are used again')
    await eventually('only running managers vote', async () => {
      const { voters, reachable } = last.status().quorum
      return voters === (managers ?? 3) && reachable === voters
    })
  })
}

t.test('a stopping leader notifies its app before another leader is elected', async (t) => {
  const first = await createPeer()
  const second = await createPeer({ join: await first.invite('manager') })
  t.teardown(() => second.stop())
  const seen: string[] = []
  first.on('leader', ({ leader }) => void seen.push(`first: ${leader ?? 'nobody'}, ${first.leading}`))
  second.on('leader', ({ leader }) => void (leader === second.id && seen.push('second leads')))
  await first.stop()
  await eventually('the second leads', async () => second.leading)
  // The first peer resigns while it is still running, so it may also receive an event about its successor.
  t.strictSame(
    seen.filter((line) => line !== `first: ${second.id}, false`),
    [`first: ${first.id}, true`, 'first: nobody, false', 'second leads'],
  )
})

t.test(
  'identical managers in memory can be killed in turn, the leader too: the next process takes the place of the last',
  async (t) => {
    const ports = await freePorts(3)
    const join = `skein://${makeFoundingToken()}@${ports.map((port) => `127.0.0.1:${port}`).join(',')}`
    const up = (at: number): Promise<ChildProcessPeer> =>
      ChildProcessPeer.start(t, { dir: undefined, name: `n${at}`, join, expect: 3, listen: `127.0.0.1:${ports[at]}` })
    const peers = await Promise.all([0, 1, 2].map(up))
    const client = await connect(`${peers[0]?.ready.invite}`)
    t.teardown(() => client.stop())
    await client.kv.put('kept', 'yes')
    for (const at of [0, 1, 2, 0]) {
      peers[at]?.kill()
      peers[at] = await up(at)
      await eventually('three vote', async () => {
        const { voters, reachable } = (await client.clusterStatus()).quorum
        return voters === 3 && reachable === 3
      })
    }
    t.equal(Buffer.from((await client.kv.get('kept'))?.value ?? []).toString(), 'yes')
    t.same((await client.nodes.list()).items.map(({ name }) => name).sort(), ['n0', 'n1', 'n2'])
  },
)

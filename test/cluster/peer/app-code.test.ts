/**
 * Tests a peer embedded in an app: leadership events, warnings about misuse, and isolation from the app's exceptions and aborts.
 */
import { createServer, type Socket } from 'node:net'
import t from 'tap'
import { silentLogger } from '../../../lib/base/logger.js'
import { connect, type Peer } from '../../../lib/index.js'
import { eventually, startPeer } from '../../support/cluster.js'

t.test('a peer is notified when it becomes leader, and a throwing listener does no harm', { timeout: 120_000 }, async (t) => {
  const first = await startPeer(t, {})
  const join = await first.invite('manager')
  const others = [await startPeer(t, { join }), await startPeer(t, { join })]
  const jobs = new Set<Peer>()
  for (const peer of others) {
    peer.on('leader', () => (peer.leading ? jobs.add(peer) : jobs.delete(peer)))
    peer.on('leader', () => {
      throw new Error('app bug')
    })
  }
  await eventually('all three vote', async () => first.status().quorum.voters === 3)
  await first.stop()
  await eventually('the job runs where the leader is', async () => others.some((peer) => peer.leading && jobs.has(peer)))
  t.equal(jobs.size, 1)
  await (others[0] as Peer).kv.put('they', 'live')

  t.match(first.status(), { role: 'manager', leading: false, leader: undefined, stale: true })
  t.equal(first.metrics().skein_raft_is_leader, 0)
  await t.rejects(first.kv.put('too', 'late'), { code: 'ERR_SKEIN_STOPPED' })
  await t.rejects(first.nodes.list(), { code: 'ERR_SKEIN_STOPPED' })
})

t.test('aborting one call does not affect other calls', { timeout: 120_000 }, async (t) => {
  const sockets = new Set<Socket>()
  const silent = createServer((socket) => sockets.add(socket))
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve))
  t.teardown(() => {
    for (const socket of sockets) socket.destroy()
    silent.close()
  })
  const peer = await startPeer(t, {})
  const { port } = silent.address() as { port: number }
  const client = await connect(`${await peer.invite('manager')},127.0.0.1:${port}`)
  t.teardown(() => client.stop())
  await peer.stop()
  const hasty = new AbortController()
  const pending = client.kv.get('a', { signal: hasty.signal })
  const patient = client.kv.get('b', { deadlineMs: 3_000 })
  const rejected = t.rejects(patient, { code: 'ERR_SKEIN_UNREACHABLE' })
  await eventually('the unresponsive server was dialled', async () => sockets.size > 0)
  hasty.abort()
  await t.rejects(pending, { code: 'ERR_SKEIN_ABORTED' })
  await rejected
})

t.test("an unknown event is reported to the peer's logger, and a mistyped option is rejected", async (t) => {
  const warnings: string[] = []
  const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) }
  const peer = await startPeer(t, { logger })
  const url = await peer.invite('worker')
  await t.rejects(connect(url, { discover: 'yes' as never }), { message: "connect: discover: expected true or false, got 'yes'" })
  const listener = (): void => undefined
  warnings.length = 0
  for (const event of ['leader', 'role', 'member', 'stall', 'error', 'newListener', 'removeListener', Symbol('own'), 'leadr'])
    peer.on(event as 'leader', listener).off(event as 'leader', listener)
  const message = "a peer never emits 'leadr'; did you mean 'leader'? known events: leader, role, member, stall"
  t.same(warnings.splice(0), [`peer.on: ${message}`, `peer.off: ${message}`])
})

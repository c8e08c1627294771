/**
 * Each worker prefers one manager, chosen by a hash of both ids, to relay its session: the registration with the leader over
 * which it gets its tasks. Tests that the worker fails over when that manager stops, and moves back some time after it returns.
 * `skein_session_away` is 1 while it uses another manager, and `pass(ms)` advances virtual time.
 */
import { createHash } from 'node:crypto'
import t from 'tap'
import type { Peer } from '../../../lib/index.js'
import { settleMs, spreadMs } from '../../../lib/peer/session/rebalance.js'
import { eventually, freshDir, pass, startPeer } from '../support.js'

t.test('a worker returns to its restarted manager without losing its session or its task', async (t) => {
  const dirs = ['m1', 'm2', 'm3'].map((name) => ({ name, dir: freshDir(t), availability: 'drain' as const }))
  const [first, ...others] = dirs as [(typeof dirs)[0], ...typeof dirs]
  const managers: Peer[] = [await startPeer(t, first)]
  const join = await (managers[0] as Peer).invite('manager')
  for (const each of others) managers.push(await startPeer(t, { ...each, join }))
  const worker = await startPeer(t, { name: 'w1', join: await (managers[0] as Peer).invite('worker') })
  await eventually('three voters', async () => managers[0]?.status().quorum.voters === 3)

  const weight = ({ id }: Peer): string => createHash('sha256').update(`${worker.id} ${id}`).digest('hex')
  const preferred = managers.reduce((one, other) => (weight(other) < weight(one) ? other : one))
  const queried = managers.find((manager) => manager !== preferred) as Peer
  const task = { driver: 'process', command: ['sleep', '600'] }
  await queried.services.create({ name: 'stay', mode: { replicas: 1 }, task })
  const running = async (): Promise<readonly string[]> => {
    const { items } = await queried.tasks.list({ service: 'stay' })
    return items.flatMap(({ id, observed }) => (observed === 'running' ? [id] : []))
  }
  await eventually('it runs', async () => (await running()).length === 1)
  const before = await running()
  const states: string[] = []
  const over = new AbortController()
  const watched = (async () => {
    for await (const change of queried.watch({ kinds: ['node'], signal: over.signal }))
      if (change.type === 'set' && change.object.id === worker.id) states.push((change.object as { state?: string }).state ?? '')
  })()

  await preferred.stop()
  // Wait for the failover. After an immediate restart, the session could simply reopen on the same manager.
  await eventually('the session goes through another', async () => worker.metrics().skein_session_away === 1)
  const back = await startPeer(t, dirs[managers.indexOf(preferred)] ?? first)
  t.equal(back.address, preferred.address)
  const moves = (): unknown => worker.metrics().skein_session_moves_total
  await eventually('all three are in touch', async () => (await queried.clusterStatus()).quorum.reachable === 3)
  t.equal(moves(), 0, 'the worker does not move back at once')
  // A worker waits `settleMs`, and then moves at a random time within `spreadMs`.
  await pass(settleMs + spreadMs)
  await eventually('the session has moved back', async () => moves() === 1)
  await eventually('the session uses the preferred manager', async () => worker.metrics().skein_session_away === 0)

  await queried.services.scale('stay', 3)
  await eventually('new tasks reach it there', async () => (await running()).length === 3)
  t.ok((await running()).includes(before[0] as string), 'the same task runs on')
  t.notOk(states.includes('down'), states.join())
  over.abort()
  await watched
})

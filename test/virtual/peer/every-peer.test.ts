/** Tests that calls and events are the same on the leader, a follower, a worker and a client. */
import t from 'tap'
import type { Cluster, Peer, ServiceSpec } from '../../../lib/index.js'
import { leaderOf, split } from '../../cluster/test-nodes.js'
import { eventually, pass, startCluster, startPeer } from '../support.js'

t.test('a spec gets the same result from the leader, a follower and a client', async (t) => {
  const { managers, client } = await startCluster(t)
  class Settings {
    MODE = 'fast'
    describe() {}
  }
  const cycle: Record<string, unknown> = {}
  cycle.self = cycle
  const likeProcessEnv = Object.assign(Object.create(Object.getPrototypeOf(process.env)), { MODE: 'fast' })
  const cases: [env: unknown, outcome: RegExp][] = [
    [likeProcessEnv, /^fast$/],
    [new Settings(), /^fast$/],
    [new Map([['MODE', 'fast']]), /task\.env: expected plain data, got a Map$/],
    [Promise.resolve({}), /task\.env: expected plain data, got a Promise$/],
    [{ MODE: () => 'fast' }, /task\.env\.MODE: expected plain data, got a function$/],
    [cycle, /refers to itself/],
  ]
  let count = 0
  const outcomeOn = ({ services }: Cluster, env: unknown) =>
    services.create({ name: `s${count++}`, mode: { replicas: 0 }, task: { command: ['sleep'], env } } as ServiceSpec).then(
      ({ spec }) => spec.task.env?.MODE,
      ({ message }) => message,
    )
  for (const [env, outcome] of cases) {
    const outcomes = await Promise.all([...managers.map(({ peer }) => peer), client].map((each) => outcomeOn(each, env)))
    t.match([...new Set(outcomes)], { length: 1, 0: outcome })
  }
})

t.test('managers and workers hear by name who leads, who joins and who leaves', async (t) => {
  const { nodes, client } = await startCluster(t, { workers: 1 })
  const listen = (peer: Peer): string[] => {
    const lines: string[] = []
    peer.on('leader', ({ name }) => lines.push(`${name} leads`))
    peer.on('member', ({ name, state }) => lines.push(`${name} is ${state}`))
    return lines
  }
  await pass(5_000)
  for (const name of ['w2', 'w3']) {
    const heard = nodes.map(({ peer }) => listen(peer))
    const joiner = await startPeer(t, { name, join: await client.invite('worker') })
    await pass(5_000)
    await joiner.stop()
    await eventually('all have heard it', async () => heard.every((lines) => lines.length >= 3))
    t.same(heard, Array(4).fill(['m1 leads', `${name} is alive`, `${name} is left`]))
  }
})

t.test('a delete does not overtake the first ephemeral put', async (t) => {
  const { nodes, client } = await startCluster(t, { workers: 1 })
  for (const { kv } of [...nodes.map(({ peer }) => peer), client]) {
    await Promise.all([kv.put('online', '', { ephemeral: true }), kv.delete('online')])
    t.equal(await kv.get('online'), undefined)
  }
})

t.test('the last write to a key decides its value, also while the leader changes', async (t) => {
  const cluster = await startCluster(t, { workers: 1 })
  const leader = await leaderOf(cluster)
  const others = cluster.nodes.filter((node) => node !== leader)
  split([leader], others)
  const writes: Promise<unknown>[] = []
  const last = new Map<string, string>()
  // Each key gets two writes, 70 ms apart, and some pairs straddle the election.
  for (let step = 0; step < 60; step++) {
    for (const { name, peer } of others) {
      const key = `${name}/${step >> 1}`
      last.set(key, String(step))
      writes.push(peer.kv.put(key, String(step)))
    }
    await pass(70)
  }
  await Promise.all(writes)
  const stored = new Map<string, string | undefined>()
  for (const key of last.keys()) stored.set(key, await others[0]?.peer.kv.getText(key))
  t.same(stored, last)
})

/**
 * Tests promoting workers and demoting managers while they run: tasks, watches and clients must be undisturbed, and a demoted
 * manager must lose its permissions. A node's `becoming` is its target role while a change is in progress.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import type { Clock } from '../../../lib/base/clock.js'
import { systemClock } from '../../../lib/base/system.js'
import { connect, isSkeinError, type Peer } from '../../../lib/index.js'
import { LinkPool } from '../../../lib/overlay/transport/index.js'
import { createPeerOver } from '../../../lib/peer/peer.js'
import { Credentials, formatJoinString, KeyStore, parseJoinString } from '../../../lib/protocol/security/index.js'
import * as support from '../../support/cluster.js'
import { eventually, freshDir, type Teardown } from '../../support/cluster.js'

/** As on servers, the operator chooses the voters by promoting and demoting. */
const createPeer: typeof support.createPeer = (options) => support.createPeer({ managers: 'all', ...options })
const startPeer: typeof support.startPeer = (t, options) => support.startPeer(t, { managers: 'all', ...options })

/** Three managers, with a directory each. */
async function startManagers(t: Teardown): Promise<{ readonly peers: Peer[]; readonly dirs: string[] }> {
  const dirs = [freshDir(t), freshDir(t), freshDir(t)]
  const first = await startPeer(t, { name: 'm1', dir: dirs[0] as string })
  const invitation = await first.invite('manager')
  const others = [1, 2].map((at) => startPeer(t, { name: `m${at + 1}`, dir: dirs[at] as string, join: invitation }))
  const peers = [first, ...(await Promise.all(others))]
  await waitForRaftRoles(first, 'm1,m2,m3', ['leader', 'voter'])
  return { peers, dirs }
}

/** Waits until exactly the named nodes have one of these Raft roles. */
async function waitForRaftRoles(queried: Peer, names: string, roles: readonly (string | undefined)[]): Promise<void> {
  await eventually(`${names} ${roles.join(' or ')}`, async () => {
    const { items } = await queried.nodes.list()
    const found = items.filter(({ raft }) => roles.includes(raft)).map(({ name }) => name)
    return found.sort().join() === names
  })
}

/** Starts a one-process service on this node. `alive()` checks that its original process is still running. */
async function startPinnedTask(t: Teardown, queried: Peer, node: string): Promise<{ alive(): boolean }> {
  const file = join(freshDir(t), 'pids')
  const command = ['sh', '-c', `echo $$ >> ${file}; exec sleep 1000`]
  const spec = { name: `on-${node}`, task: { command }, placement: { constraints: [`node.name == ${node}`] } }
  await queried.services.create(spec)
  await eventually('it runs', async () => existsSync(file) && (await queried.services.get(spec.name)).running === 1)
  const [pid] = pids(file)
  return {
    alive() {
      if (pid === undefined || pids(file).join() !== String(pid)) return false
      process.kill(pid, 0) // throws when there is no such process
      return true
    },
  }
}

function pids(file: string): number[] {
  return readFileSync(file, 'utf8').trim().split('\n').map(Number)
}

t.test(
  'a worker with running tasks becomes a voter, and the cluster may lose another manager',
  { timeout: 180_000 },
  async (t) => {
    const m1 = await startPeer(t, { name: 'm1' })
    const m2 = await startPeer(t, { name: 'm2', join: await m1.invite('manager') })
    const dir = freshDir(t)
    const worker = await startPeer(t, { name: 'w1', dir, join: await m1.invite('worker') })
    const task = await startPinnedTask(t, m1, 'w1')
    t.match(await m1.nodes.promote('w1'), { name: 'w1', becoming: 'manager' })
    await waitForRaftRoles(m1, 'm1,m2,w1', ['leader', 'voter'])
    t.match(await m1.nodes.get('w1'), { role: 'manager', becoming: undefined, state: 'ready' })
    t.equal(worker.role, 'manager')
    t.ok(task.alive(), 'its task never stopped')
    t.equal((await m1.nodes.promote('w1')).role, 'manager', 'promoting a manager changes nothing')

    await m2.stop()
    await eventually('writes go on', () => worker.kv.put('colour', 'blue'))
    await worker.nodes.label('w1', { zone: 'eu' }) // a manager may call operator methods
    t.ok(task.alive())
    await worker.stop()
    const back = await startPeer(t, { dir })
    t.equal(back.role, 'manager', 'the node restarts in its new role')
    await waitForRaftRoles(m1, 'm1,w1', ['leader', 'voter']) // the third manager was in memory and left when it stopped
  },
)

t.test('a demoted leader hands over, keeps its tasks and loses its operator permissions', { timeout: 180_000 }, async (t) => {
  const { peers, dirs } = await startManagers(t)
  const leader = peers.find((peer) => peer.leading) as Peer
  const others = peers.filter((peer) => peer !== leader) as [Peer, Peer]
  const task = await startPinnedTask(t, leader, leader.name)
  await leader.kv.put('colour', 'blue')
  t.match(await leader.nodes.demote(leader.name), { becoming: 'worker' })
  await eventually('it is a worker', async () => leader.role === 'worker')
  await waitForRaftRoles(
    others[0],
    others
      .map(({ name }) => name)
      .sort()
      .join(),
    ['leader', 'voter'],
  )
  t.match(await others[0].nodes.get(leader.id), { role: 'worker', becoming: undefined, raft: undefined })
  await eventually('its raft directory is gone', async () => !existsSync(join(dirs[peers.indexOf(leader)] as string, 'raft')))
  await eventually('it reads and writes keys', async () => (await leader.kv.get('colour')) !== undefined)
  // The demoted node's old links close when it switches certificates, or shortly after from the other end.
  const drained = (): Promise<unknown> => leader.nodes.drain(others[0].id).catch((error: unknown) => error)
  await eventually('its operator calls are forbidden', async () => isSkeinError(await drained(), 'ERR_SKEIN_FORBIDDEN'))
  await eventually('its node is ready', async () => (await others[0].nodes.get(leader.id)).state === 'ready')
  t.ok(task.alive())
})

t.test('a demotion that would cost the quorum is refused with the counts, and so is that of the last manager', async (t) => {
  const { peers } = await startManagers(t)
  const [m1, m2, m3] = peers as [Peer, Peer, Peer]
  const [stopped, stays] = m3.leading ? [m2, m3] : [m3, m2]
  await stopped.stop()
  await eventually('the stopped manager is unreachable', async () => (await m1.clusterStatus()).quorum.reachable === 2)
  await t.rejects(m1.nodes.demote(stays.id), { code: 'ERR_SKEIN_PRECONDITION', message: /2 voters that stay only 1 respond/ })
  await m1.nodes.demote(stopped.id)
  await eventually('the stopped manager is demoted', async () => (await m1.nodes.get(stopped.id)).role === 'worker')
  await eventually('its node is down', async () => (await m1.nodes.get(stopped.id)).state === 'down')
  await t.rejects(m1.nodes.promote(stopped.id), { code: 'ERR_SKEIN_PRECONDITION', message: /down/ })
  await m1.nodes.demote(stays.id)
  await eventually('one is left', async () => (await m1.nodes.get(stays.id)).role === 'worker')
  await t.rejects(m1.nodes.demote(m1.id), { code: 'ERR_SKEIN_PRECONDITION', message: /only voter/ })
  await m1.kv.put('still', 'here')
})

t.test('a manager demoted while offline continues as a worker', { timeout: 180_000 }, async (t) => {
  const { peers, dirs } = await startManagers(t)
  const at = peers.findLastIndex((peer) => !peer.leading)
  const [away, dir] = [peers[at] as Peer, dirs[at] as string]
  const queried = peers.find((peer) => peer.leading) as Peer
  await away.stop()
  await queried.nodes.demote(away.id)
  await eventually('it is a worker on record', async () => (await queried.nodes.get(away.id)).role === 'worker')
  const back = await createPeer({ dir })
  t.teardown(() => back.stop())
  await eventually('the peer runs as a worker', async () => back.role === 'worker')
  await eventually('its raft directory is gone', async () => !existsSync(join(dir, 'raft')))
  t.notOk(existsSync(join(dir, 'raft')))
  await eventually('its node is ready', async () => (await queried.nodes.get(away.id)).state === 'ready')
  await eventually('keys', () => back.kv.put('back', 'again'))
})

t.test('a node repeatedly demoted and promoted at once ends as a voter, and nothing is lost', { timeout: 180_000 }, async (t) => {
  const { peers } = await startManagers(t)
  const queried = peers.find((peer) => peer.leading) as Peer
  const moved = peers.find((peer) => !peer.leading) as Peer
  const task = await startPinnedTask(t, queried, moved.name)
  for (let round = 0; round < 5; round++) {
    await queried.kv.put('round', String(round))
    await eventually('demoted', () => queried.nodes.demote(moved.id))
    // Vary the timing: before the removal from Raft, after the record changes, and after the node notices.
    for (let attempt = 0; attempt < round * 3; attempt++) await queried.nodes.get(moved.id)
    await queried.nodes.promote(moved.id)
  }
  await waitForRaftRoles(queried, 'm1,m2,m3', ['leader', 'voter'])
  await eventually('the peer runs as a manager', async () => moved.role === 'manager')
  const value = await eventually('it reads', async () => await moved.kv.get('round'))
  t.equal(Buffer.from(value.value).toString(), '4')
  t.ok(task.alive())
})

t.test('managers and workers reject calls made with the old certificate of a demoted manager', async (t) => {
  const { peers, dirs } = await startManagers(t)
  const at = peers.findLastIndex((peer) => !peer.leading)
  const [demoted, queried] = [peers[at] as Peer, peers.find((peer) => peer.leading) as Peer]
  const worker = await startPeer(t, { name: 'w1', join: await queried.invite('worker') })
  await demoted.stop() // a second link under this id is refused while the node runs
  const old = await new KeyStore(dirs[at] as string).read(undefined)
  if (old?.certificate === undefined) throw new Error('it had a certificate')
  const own = { certificate: old.certificate, keys: old.keys }
  // Makes raw peer-to-peer calls with the stopped manager's certificate, as someone who copied it could.
  const thief = LinkPool.client(
    {
      node: demoted.id,
      credentials: new Credentials({ own, trust: old.trust }, Date.now),
      admit: () => undefined,
      handlers: new Map(),
      onRaftFrame: () => undefined,
    },
    { clock: systemClock, random: Math.random },
  )
  t.teardown(() => thief.stop())
  const request = async (peer: Peer, method: string, params: unknown): Promise<unknown> => {
    const link = await thief.dial(peer.address, { purpose: 'bulk' })
    return await link.call(method, params, { deadlineMs: 5_000 }).finally(() => link.close('asked'))
  }
  const envelope = { params: {}, requestId: 'r', deadlineMs: 1_000, forwarded: false }
  await eventually('the certificate works before the demotion', () => request(queried, 'control.nodes.list', envelope))
  const held = await thief.dial(queried.address, { purpose: 'bulk' })
  await queried.nodes.demote(demoted.id)
  const isRejected = (peer: Peer, method: string, params: unknown) => async () => {
    const rejection = await request(peer, method, params).catch((error: unknown) => error)
    return isSkeinError(rejection, 'ERR_SKEIN_FORBIDDEN') && rejection.detail.role === 'demoted'
  }
  await eventually('managers refuse it', isRejected(queried, 'control.nodes.list', envelope))
  await eventually('its existing connection is closed', async () => !held.isUp)
  await eventually('workers refuse it', isRejected(worker, 'agent.logs', { task: 'x', request: { follow: false } }))
})

/** The system clock, with a count of pending timers and intervals. */
class CountingClock implements Clock {
  readonly #pending = new Set<object>()

  get pending(): number {
    return this.#pending.size
  }

  now(): number {
    return systemClock.now()
  }

  wallMs(): number {
    return systemClock.wallMs()
  }

  after(delayMs: number, action: () => void): () => void {
    const timer = {}
    this.#pending.add(timer)
    const cancel = systemClock.after(delayMs, () => {
      this.#pending.delete(timer)
      action()
    })
    return this.#ending(timer, cancel)
  }

  every(periodMs: number, action: () => void): () => void {
    const timer = {}
    this.#pending.add(timer)
    return this.#ending(timer, systemClock.every(periodMs, action))
  }

  #ending(timer: object, cancel: () => void): () => void {
    return () => {
      this.#pending.delete(timer)
      cancel()
    }
  }
}

t.test('a manager stopped in the middle of its demotion leaves no timer behind', async (t) => {
  const m1 = await startPeer(t, { name: 'm1' })
  const clock = new CountingClock()
  const m2 = await createPeerOver({ clock }, { name: 'm2', managers: 'all', join: await m1.invite('manager') })
  t.teardown(() => m2.stop())
  await waitForRaftRoles(m1, 'm1,m2', ['leader', 'voter'])
  t.ok(clock.pending > 0)
  await m1.nodes.demote('m2')
  // Stop immediately, while the manager state is still being discarded.
  while (m2.role === 'manager') await setImmediate()
  await m2.stop()
  t.equal(clock.pending, 0)
})

t.test('a watch continues without a gap when its manager is demoted', async (t) => {
  const { peers } = await startManagers(t)
  const moved = peers.find((peer) => !peer.leading) as Peer
  const queried = peers.find((peer) => peer.leading) as Peer
  const seen: string[] = []
  let hasBegun = false
  const stop = new AbortController()
  const watching = (async () => {
    for await (const change of moved.watch({ kinds: ['kv'], signal: stop.signal })) {
      hasBegun = true
      if (change.type === 'set') seen.push(change.object.id)
    }
  })()
  await eventually('the watch has begun', async () => hasBegun)
  await queried.kv.put('before', '1')
  await eventually('it is seen', async () => seen.includes('before'))
  await queried.nodes.demote(moved.id)
  await queried.kv.put('during', '2')
  await eventually('it is a worker', async () => moved.role === 'worker')
  await queried.kv.put('after', '3')
  await eventually('all is seen', async () => seen.join() === 'before,during,after')
  stop.abort()
  await watching
})

t.test('an operator whose only manager is demoted goes on with another one', async (t) => {
  const { peers } = await startManagers(t)
  const queried = peers.find((peer) => peer.leading) as Peer
  const moved = peers.find((peer) => !peer.leading) as Peer
  const { token } = parseJoinString(await queried.invite('manager'))
  const url = formatJoinString({ token, addresses: [moved.address] })
  await using operator = await connect(url)
  await operator.nodes.label(queried.id, { round: '1' })
  await operator.nodes.demote(moved.id)
  await eventually('it is a worker', async () => moved.role === 'worker')
  t.match(await operator.nodes.label(queried.id, { round: '2' }), { labels: { round: '2' } })
  await using late = await connect(url)
  t.match(
    await late.nodes.label(queried.id, { round: '3' }),
    { labels: { round: '3' } },
    'a client that connects later works too',
  )
})

t.test('clients connect through a peer at every moment of its demotion and promotion', async (t) => {
  const [first, , moved] = (await startManagers(t)).peers as [Peer, Peer, Peer]
  const through = (url: string, ...others: string[]): string => url.replace(/@.*/, `@${[moved.address, ...others].join()}`)
  const operator = through(await first.invite('manager'))
  const app = through(await first.invite('worker'))
  // A worker cannot verify an access key, so it does not tell such a client where the managers are.
  const holder = through((await first.access.create({ name: 'ci', role: 'viewer' })).key, first.address)
  const failures: string[] = []
  let isMoving = true
  const visits = [operator, operator, operator, app, holder].map(async (url) => {
    while (isMoving) {
      try {
        await using client = await connect(url)
        await client.services.list()
      } catch (error) {
        failures.push(String(error))
      }
    }
  })
  try {
    // The critical moments are short, and the clients meet one in about every second round.
    for (let round = 0; round < 5; round++) {
      await first.nodes.demote(moved.id)
      await eventually('it is a worker', async () => moved.role === 'worker')
      await first.nodes.promote(moved.id)
      await waitForRaftRoles(first, 'm1,m2,m3', ['leader', 'voter'])
    }
  } finally {
    isMoving = false
    await Promise.all(visits)
  }
  t.same(failures, [])
})

t.test(
  'an operator client that connected to a worker during a manager outage works again once the manager is back',
  async (t) => {
    const dir = freshDir(t)
    const manager = await startPeer(t, { dir })
    const { address } = manager
    const worker = await startPeer(t, { join: await manager.invite('worker') })
    const client = await connect((await manager.invite('manager')).replace(address, `${address},${worker.address}`))
    t.teardown(() => client.stop())
    await client.configs.create({ name: 'before', data: '1' })
    await manager.stop()
    const result = await client.services.list({}, { deadlineMs: 1_000 }).catch((error: unknown) => error)
    t.type(result, Error, 'only the worker is there')
    await startPeer(t, { dir, listen: address })
    await client.configs.create({ name: 'after', data: '2' })
  },
)

t.test('a worker reconnects through its only known manager, even if that manager was demoted', async (t) => {
  const m1 = await startPeer(t, { name: 'm1' })
  const dir = freshDir(t)
  const worker = await startPeer(t, { name: 'w1', dir, join: await m1.invite('worker') })
  await worker.stop()
  const m2 = await startPeer(t, { name: 'm2', join: await m1.invite('manager') })
  await waitForRaftRoles(m2, 'm1,m2', ['leader', 'voter'])
  await m2.nodes.demote(m1.id)
  await eventually('it is a worker', async () => m1.role === 'worker')
  const back = await startPeer(t, { dir })
  await back.kv.put('back', 'again')
})

t.test('the endpoints of a worker stay visible throughout its promotion and demotion', async (t) => {
  const m1 = await startPeer(t, { name: 'm1', availability: 'drain' })
  const worker = await startPeer(t, { name: 'w1', join: await m1.invite('worker') })
  await m1.networks.create({ name: 'a' })
  await m1.services.create({ name: 'web', task: { command: ['sleep', '1000'], networks: ['a'] } })
  const states = (peer: Peer): string =>
    peer.endpoints
      .list({ service: 'web' })
      .map(({ name, state }) => `${name} ${state}`)
      .join()
  for (const peer of [m1, worker]) await eventually('one', async () => states(peer) === 'web.1 ready')
  const seen = new Set<string>()
  const stop = new AbortController()
  const watching = (async () => {
    for await (const changes of m1.endpoints.watch({ service: 'web', signal: stop.signal }))
      for (const { next } of changes) seen.add(next === undefined ? 'gone' : 'there')
  })()
  await m1.nodes.promote('w1')
  await waitForRaftRoles(m1, 'm1,w1', ['leader', 'voter'])
  for (const peer of [m1, worker]) await eventually('still one', async () => states(peer) === 'web.1 ready')
  await m1.nodes.demote('w1')
  await eventually('it is a worker again', async () => worker.role === 'worker')
  for (const peer of [m1, worker]) await eventually('still one', async () => states(peer) === 'web.1 ready')
  t.notOk(seen.has('gone'), 'it was never taken away')
  stop.abort()
  await watching
})

t.test(
  'all followers can be force-removed while running, and the leader keeps accepting writes',
  { timeout: 180_000 },
  async (t) => {
    const { peers } = await startManagers(t)
    const leader = peers.find(({ leading }) => leading) as Peer
    const others = peers.filter((peer) => peer !== leader)
    await Promise.all(others.map(({ id }) => leader.nodes.remove(id, { force: true, deadlineMs: 60_000 })))
    await leader.kv.put('after', 'all')
    const { items } = await leader.nodes.list()
    t.same(
      items.map(({ id, raft }) => [id, raft]),
      [[leader.id, 'leader']],
    )
    for (const removed of others) t.match(await removed.ended, { code: 'ERR_SKEIN_REMOVED' })
  },
)

/**
 * Tests `PeerMembership`, a peer's SWIM failure detector, which probes other peers by UDP datagram or over links (connections).
 * `MembershipSim` runs several peers (its `residents`) in memory and in virtual time. `form` adds peers and waits for `isOne`,
 * which means that all see each other as alive. `filtered` holds the hosts whose UDP is blocked.
 */
import { existsSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { evaluateNodes } from '../../../../lib/control/dispatcher/node-liveness.js'
import { rotateKeyring } from '../../../../lib/model/nodes/keyring.js'
import { eventually } from '../../../support/cluster.js'
import { firstRing, MembershipSim, type SimulatedMember, secret } from '../../../unit/peer/membership-sim.js'

const settings = { heartbeatMs: 1_000, graceFactor: 3, pauseToleranceMs: 30_000 }

/** The node state changes that `observer` would make as leader, given the last heartbeat time of each unresponsive node. */
function decisions(
  sim: MembershipSim,
  observer: SimulatedMember,
  silentSinceMs: ReadonlyMap<string, number>,
): ReadonlyMap<string, string> {
  const nowMs = sim.clock.now()
  const { changes } = evaluateNodes({
    nodes: sim.residents.map(({ node }) => ({ id: node, state: 'ready' as const, message: '' })),
    liveness: (node) => ({
      session: 'registered',
      heardMs: silentSinceMs.get(node) ?? nowMs,
      silentFromMs: silentSinceMs.get(node) ?? nowMs,
      ended: undefined,
      member: observer.membership.member(node),
    }),
    settings,
    nowMs,
    listenUntilMs: 0,
  })
  return new Map(changes.map(({ node, state }) => [node, state]))
}

for (const datagrams of ['on', 'off'] as const) {
  t.test(`datagrams ${datagrams}: all peers detect a dead process within a second, from two accusers`, async (t) => {
    const sim = new MembershipSim(t)
    await sim.form(12, { datagrams })
    // By then the peers that probe it have links and have tried its address.
    await sim.pass(2_500)
    const [dead] = sim.residents.slice(-1) as [SimulatedMember]
    const atMs = sim.clock.now()
    await sim.crash(dead)
    await sim.until(() => sim.residents.every(({ membership }) => membership.member(dead.node)?.state === 'failed'), 1_500)
    t.ok(sim.clock.now() - atMs <= 1_000, `${sim.clock.now() - atMs} ms`)
    const memberStatus = sim.residents[0]?.membership.member(dead.node)
    t.ok((memberStatus?.accusers ?? 0) >= 2)
    t.equal(memberStatus?.isRefused, true, 'its host refused the connection')
    t.equal(sim.residents[0]?.membership.metrics().skein_members, 11)
  })

  t.test(
    `datagrams ${datagrams}: a worker survives a 4 s partition, and is marked down within seconds of a lasting one`,
    async (t) => {
      const sim = new MembershipSim(t)
      await sim.form(12, { datagrams })
      const [leader, , , worker, lost] = sim.residents as [
        SimulatedMember,
        SimulatedMember,
        SimulatedMember,
        SimulatedMember,
        SimulatedMember,
      ]
      sim.cutOff(worker)
      const silent = new Map([[worker.node, sim.clock.now()]])
      const seen = new Set<string>()
      const check = (): boolean => {
        const decision = decisions(sim, leader, silent).get(worker.node)
        if (decision !== undefined) seen.add(decision)
        return decision === 'down'
      }
      for (let passed = 0; passed < 4_000; passed += 50) {
        await sim.pass(50)
        check()
      }
      sim.heal(worker)
      for (let passed = 0; passed < 2_000; passed += 50) {
        await sim.pass(50)
        check() // its session is no faster than the slowest of its links
      }
      t.notOk(seen.has('down'), 'the worker is never marked down')
      await sim.until(() => sim.isOne(), 5_000)

      // Use another worker. The first one's machine answered recently, so it may be paused and gets more time.
      sim.cutOff(lost)
      silent.delete(worker.node)
      silent.set(lost.node, sim.clock.now())
      const tookMs = await sim.until(() => decisions(sim, leader, silent).get(lost.node) === 'down', 20_000)
      t.ok(tookMs < 15_000, `down after ${tookMs} ms, long before its silence alone would say so`)
      t.notOk(decisions(sim, lost, new Map()).size > 0, 'nodes with a live session get no verdict')
    },
  )
}

t.test('the number of links grows linearly with the number of members', async (t) => {
  const sim = new MembershipSim(t)
  const managers = 3
  for (let number = 0; number < managers; number++) await sim.add({ role: 'manager' })
  await sim.form(21)
  await sim.pass(4_000) // the last arrival changes the ring, and probes begin once arrivals stop
  const { residents } = sim
  const linked = (one: SimulatedMember): number => residents.filter(({ node }) => one.pool.link(node) !== undefined).length
  const links = residents.reduce((sum, one) => sum + linked(one), 0) / 2
  // Each member links to the five that it monitors, each worker to one manager, and the managers to each other.
  const [ring, sessions, mesh] = [5 * residents.length, residents.length - managers, (managers * (managers - 1)) / 2]
  t.ok(links <= ring + sessions + mesh, `${links} links of ${residents.length} members`)
  t.ok(links < (residents.length * (residents.length - 1)) / 4, 'less than half of all there could be')
  const workers = residents.filter(({ role }) => role === 'worker')
  t.ok(
    workers.every((worker) => linked(worker) <= 11),
    `a session, five that it watches, five that watch it: ${workers.map(linked).join()}`,
  )
  const probed = residents.map(({ membership }) => membership.metrics().skein_swim_sent_datagrams_total ?? 0)
  t.ok(
    probed.every((count) => count > 0),
    'everybody else is reached by datagrams',
  )
})

t.test('where UDP is blocked peers stay members over links, warn once and report it in metrics', async (t) => {
  const sim = new MembershipSim(t)
  await sim.form(6)
  const [alone] = sim.residents.slice(-1) as [SimulatedMember]
  const isStreamOnly = ({ membership }: SimulatedMember): boolean => membership.metrics().skein_swim_stream_only === 1
  sim.filtered.add(alone.name)
  await sim.until(() => isStreamOnly(alone), 60_000)
  t.notOk(sim.residents.slice(0, -1).some(isStreamOnly), 'the other peers keep using datagrams')
  for (const { name } of sim.residents) sim.filtered.add(name)
  // The last peer to notice has no datagram partner left, but still warns.
  await sim.until(() => sim.residents.every(isStreamOnly), 120_000)
  await sim.pass(60_000)
  for (const one of sim.residents) {
    t.equal(one.warnings.length, 1, 'exactly one warning')
    t.ok(one.warnings.every((message) => message.startsWith('UDP traffic between this node and others is blocked')))
  }
  t.ok(sim.isOne(), 'and nobody was lost')
  sim.filtered.clear()
  await sim.until(() => !sim.residents.some(isStreamOnly), 120_000)
  t.ok(
    sim.residents.every(({ warnings }) => warnings.length <= 1),
    'recovery logs no warning',
  )
})

t.test('a node that missed one or two key rotations can still communicate', async (t) => {
  const sim = new MembershipSim(t)
  await sim.form(6)
  const [away] = sim.residents.slice(-1) as [SimulatedMember]
  const rest = sim.residents.slice(0, -1)
  const dropped = (one: SimulatedMember): Readonly<Record<string, number>> => one.lane?.counters.dropped ?? {}
  const second = rotateKeyring(firstRing, secret(3), 1)
  const rotations = [
    { ring: second, isUnderstood: true },
    { ring: rotateKeyring(rotateKeyring(second, secret(4), 2), secret(5), 3), isUnderstood: false },
  ]
  for (const { ring, isUnderstood } of rotations) {
    sim.cutOff(away)
    for (const one of rest) one.keyring = ring
    await sim.until(() => rest.every(({ membership }) => membership.member(away.node)?.state === 'failed'), 30_000)
    const before = rest.map((one) => dropped(one)['unknown-key'] ?? 0)
    sim.heal(away)
    await sim.until(() => sim.isOne(), 30_000)
    await sim.pass(3_000)
    const after = rest.map((one) => dropped(one)['unknown-key'] ?? 0)
    if (isUnderstood) t.same(after, before, 'all peers accept the previous key')
    else
      t.ok(
        after.some((count, at) => count > (before[at] ?? 0)),
        'datagrams with retired keys are counted and dropped, and the node uses links until it has the new keys',
      )
    away.keyring = ring
    await sim.pass(3_000)
    const last = rest.map((one) => dropped(one)['unknown-key'] ?? 0)
    await sim.pass(5_000)
    t.same(
      rest.map((one) => dropped(one)['unknown-key'] ?? 0),
      last,
      'then its datagrams are accepted again',
    )
    t.ok(sim.isOne())
  }
})

t.test('packets with a foreign cluster, key or sender are counted and dropped', async (t) => {
  const sim = new MembershipSim(t)
  await sim.form(4)
  const [first] = sim.residents as [SimulatedMember]
  const { DatagramLane } = await import('../../../../lib/overlay/datagram/index.js')
  const { cluster } = await import('../../../unit/overlay/transport/support.js')
  const members = (): number => first.membership.members().length
  const known = members()
  const strangers = [
    { cluster: 'otherother00', ring: firstRing, reason: 'other-cluster' },
    {
      cluster,
      ring: rotateKeyring({ ...firstRing, next: { id: 1, secret: secret(9), removals: 0 } }, secret(8), 0),
      reason: 'bad-seal',
    },
  ] as const
  for (const [number, { cluster, ring, reason }] of strangers.entries()) {
    const socket = sim.datagrams.bind(`stranger${number}:1`)
    const lane = new DatagramLane(socket, { node: `stranger000${number}`, cluster, epoch: 1, keyring: () => ring })
    const before = first.lane?.counters.dropped[reason] ?? 0
    for (let sent = 0; sent < 100; sent++) lane.send(first.pool.address, new Uint8Array(80).fill(sent))
    socket.send(first.pool.address, Buffer.from('nonsense'))
    await sim.pass(1_000)
    t.equal((first.lane?.counters.dropped[reason] ?? 0) - before, 100, reason)
    await lane.close()
  }
  t.equal(first.lane?.counters.dropped.truncated, 2)
  t.equal(members(), known)
  t.ok(sim.isOne())
})

t.test('a node that only other peers can reach counts as recently seen on the leader', async (t) => {
  const sim = new MembershipSim(t)
  await sim.form(12)
  const [leader, worker] = [sim.residents[0], sim.residents[6]] as [SimulatedMember, SimulatedMember]
  sim.switchboard.cut(leader.name, worker.name)
  await sim.pass(15_000)
  const memberStatus = leader.membership.member(worker.node)
  t.equal(memberStatus?.state, 'alive')
  const agoMs = sim.clock.now() - (memberStatus?.heardMs ?? 0)
  t.ok(agoMs <= 4_000, `heard ${agoMs} ms ago`)
})

t.test('two clusters stay separate when one reuses the address of the other’s former member (alertmanager#2250)', async (t) => {
  const sim = new MembershipSim(t)
  await sim.form(4)
  const others = new MembershipSim(t, { beside: sim })
  await others.form(3)
  const [theirs] = others.residents as [SimulatedMember]
  const moved = await sim.add({ address: theirs.pool.address })
  await sim.until(() => sim.isOne(), 20_000)
  await sim.crash(moved)
  await sim.pass(45_000)
  const known = (all: MembershipSim): unknown =>
    all.residents.map(({ membership }) =>
      membership
        .members()
        .map(({ id, state }) => `${id} ${state}`)
        .sort(),
    )
  const [ours, its] = [sim.residents.map(({ node }) => `${node} alive`), others.residents.map(({ node }) => `${node} alive`)]
  t.same(
    known(sim),
    sim.residents.map(() => [...ours, `${moved.node} dead`].sort()),
  )
  t.same(
    known(others),
    others.residents.map(() => its.toSorted()),
  )
  t.ok((theirs.lane?.counters.dropped['other-cluster'] ?? 0) > 0, 'what is sent there is counted and dropped')
})

t.test('a restarted peer finds the others from its member file, and remembers failed members', async (t) => {
  const dir = t.testdir()
  const file = join(dir, 'members')
  const sim = new MembershipSim(t)
  await sim.form(5)
  const restarting = await sim.add({ file })
  await sim.until(() => sim.isOne(), 10_000)
  const [dead] = sim.residents.slice(3, 4) as [SimulatedMember]
  await sim.crash(dead)
  await sim.until(() => restarting.membership.member(dead.node)?.state === 'failed', 5_000)
  await sim.pass(1_500)
  // Disk writes take real time, not virtual time.
  await eventually('the members are kept', async () => existsSync(file))
  await sim.crash(restarting) // no clean stop, so only earlier writes count
  await sim.until(() => sim.residents.every(({ membership }) => membership.member(restarting.node)?.state === 'failed'), 5_000)
  // The manager through which the peer joined is gone, so only the file can help.
  await sim.crash(sim.residents[0] as SimulatedMember)
  const back = await sim.add({ file, node: restarting.node, epoch: 2, name: 'again' })
  t.equal(back.membership.member(dead.node)?.state, 'failed')
  await sim.until(() => sim.isOne(), 10_000)
  t.ok(sim.residents.length === 4 && sim.residents.every(({ membership }) => membership.member(dead.node)?.state === 'failed'))

  t.test('an unreadable member file is logged, and the peer starts without it', async (t) => {
    await writeFile(file, (await readFile(file)).subarray(0, 20))
    const other = await sim.add({ file, name: 'other' })
    t.equal(other.warnings.length, 1)
    t.match(other.warnings[0], /unreadable/)
  })
})

t.test('a removed node stays out, despite messages from itself or from uninformed peers', async (t) => {
  const sim = new MembershipSim(t)
  await sim.form(7)
  const [removed] = sim.residents.slice(-1) as [SimulatedMember]
  const [notified, unnotified] = [sim.residents.slice(0, 4), sim.residents.slice(4, 6)]
  const notify = (all: readonly SimulatedMember[]): void => {
    for (const { membership } of all) membership.remove([removed.node])
  }
  const refusing = new Set(notified.map(({ name }) => name))
  const returns: string[] = []
  for (const { name, membership } of [...notified, ...unnotified])
    membership.observe(() => {
      if (refusing.has(name) && membership.member(removed.node) !== undefined) returns.push(name)
    })
  notify(notified)
  await sim.pass(10_000)
  for (const { membership } of unnotified) t.equal(membership.member(removed.node)?.state, 'alive', 'uninformed peers keep it')
  for (const { name } of unnotified) refusing.add(name)
  notify(unnotified)
  await sim.pass(10_000)
  t.same(returns, [], 'it is never back where it is refused')
  for (const { membership } of [...notified, ...unnotified]) t.equal(membership.member(removed.node), undefined)
  t.ok(sim.isOne([...notified, ...unnotified]))
})

for (const datagrams of ['on', 'off'] as const) {
  t.test(`datagrams ${datagrams}: a peer that can dial out and not be dialled stays a member`, async (t) => {
    const sim = new MembershipSim(t)
    await sim.form(8, { datagrams })
    const [node, seen]: [string, string[]] = ['hiddenmember', []]
    for (const { membership } of sim.residents)
      membership.observe(() => {
        const state = membership.member(node)?.state ?? 'gone'
        if (state !== seen.at(-1)) seen.push(state)
      })
    const hidden = await sim.add({ datagrams, node, address: 'nowhere:1' })
    await sim.until(() => sim.isOne(), 20_000)
    // An address that never took a connection proves nothing when it refuses one.
    await sim.pass(60_000)
    t.notOk(seen.includes('failed'), seen.join())
    seen.length = 0
    const bytes = (): number => Number(hidden.membership.metrics().skein_swim_sent_bytes_total)
    const before = bytes()
    await sim.pass(60_000)
    t.same(seen, [], 'no further suspicion')
    t.ok((bytes() - before) / 60 < 600, `${Math.round((bytes() - before) / 60)} bytes a second`)
    t.ok(sim.isOne())
  })
}

t.test(
  'a manager that starts again knows of the links that came before its membership began, also where no datagram passes',
  async (t) => {
    const sim = new MembershipSim(t)
    await sim.form(4, { datagrams: 'off' })
    const [manager] = sim.residents as [SimulatedMember]
    const { node, name, pool } = manager
    const listen = pool.address
    await sim.crash(manager)
    // `lateMs` delays the start of the failure detector after the peer has begun to accept links.
    const again = await sim.add({ datagrams: 'off', role: 'manager', node, name, listen, epoch: 2, lateMs: 5_000 })
    t.ok(again.pool.links.length > 0, 'workers came back meanwhile')
    await sim.pass(10_000)
    for (let second = 0; second < 60; second++) {
      t.ok(sim.isOne(), `after ${10 + second} s`)
      await sim.pass(1_000)
    }
  },
)

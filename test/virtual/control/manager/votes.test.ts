/**
 * Tests who votes among real peers, in virtual time. test/simulation/app-deploys tries the same rule in many more orders.
 * A crash is a partition that never heals.
 */
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import type { Peer, PeerOptions } from '../../../../lib/index.js'
import { recoverRaftDir } from '../../../../lib/peer/offline/raft-recovery.js'
import { RaftRunner } from '../../../../lib/raft/runner/index.js'
import { split, TestNode } from '../../../cluster/test-nodes.js'
import { Calendar, dayMs } from '../../calendar.js'
import { clock, eventually, freshDir, pass, type Teardown } from '../../support.js'

/** An app whose first instance `a` has run for a while. `start` adds an instance by invitation, or restarts one. */
async function app(t: Teardown, common: PeerOptions = {}) {
  const nodes = new Map<string, TestNode>()
  const nodeOf = (name: string): TestNode => nodes.get(name) as TestNode
  t.teardown(() => Promise.all([...nodes.values()].map((node) => node.stop())))
  const calendar = new Calendar()
  let join: string | undefined
  const start = (name: string, options: PeerOptions = {}): Promise<Peer> => {
    if (!nodes.has(name))
      nodes.set(
        name,
        new TestNode(name, freshDir(t), { network: calendar.network(), options: { logger: silentLogger, ...common } }),
      )
    return nodeOf(name).start({ join, ...options })
  }
  const a = await start('a')
  join = await a.invite('manager')
  await a.kv.put('order', 'paid')
  await pass(11_000)
  const crash = (...names: string[]) =>
    split(
      names.map(nodeOf),
      [...nodes.values()].filter(({ name }) => !names.includes(name)),
    )
  return { a, start, crash, calendar, dirOf: (name: string) => nodeOf(name).dir }
}

async function votersOf(peer: Peer): Promise<string> {
  const { items } = await peer.nodes.list()
  return items
    .flatMap(({ name, raft }) => (raft === 'leader' || raft === 'voter' ? [name] : []))
    .sort()
    .join('')
}

const problemsOf = async (peer: Peer): Promise<string[]> => (await peer.problems()).items.map(({ title }) => title)

t.test('two instances have one voter, keep each write on two disks, and either can stop', async (t) => {
  const { a, start, crash } = await app(t)
  t.equal(a.status().oneDisk, true)
  const b = await start('b')
  t.strictSame([await votersOf(a), a.status().oneDisk, b.status().oneDisk], ['a', undefined, undefined])
  const [heal, beganMs] = [crash('b'), clock.now()]
  await a.kv.increment('orders')
  const waitedMs = clock.now() - beganMs
  t.ok(waitedMs > 1_000 && waitedMs < 2_500, `the write has waited ${waitedMs} ms for the standby`)
  t.equal(a.status().oneDisk, true)
  heal()
  await eventually('the standby counts again', async () => a.status().oneDisk === undefined && b.ready())
  await a.stop()
  t.strictSame([await votersOf(b), await b.kv.increment('orders')], ['b', 2])
  await pass(20_000)
  t.strictSame(await problemsOf(b), [], 'an instance that stopped cleanly leaves no warning')
})

t.test("if the sole voter's disk is lost, its standby can be recovered with every acknowledged write", async (t) => {
  const { a, start, crash, dirOf } = await app(t)
  const b = await start('b')
  await Promise.all(Array.from({ length: 50 }, () => a.kv.increment('orders')))
  crash('a')
  await b.stop()
  await recoverRaftDir(dirOf('b'))
  t.equal(await (await start('b')).kv.increment('orders'), 51)
})

/** Three of five managers are cut off in turn. They return just after one of the other two is lost for good. */
async function loseOneWhileThreeAreAway(t: Teardown, options: PeerOptions) {
  const cluster = await app(t, options)
  const { a, start, crash } = cluster
  const b = await start('b')
  await pass(11_000)
  await Promise.all(['c', 'd', 'e'].map((name) => start(name)))
  await pass(11_000)
  await a.kv.increment('orders')
  const heals: (() => void)[] = []
  for (const name of ['e', 'd', 'c']) {
    heals.push(crash(name))
    await pass(3_000)
  }
  const [write] = await Promise.allSettled([a.kv.put('late', 'stored', { deadlineMs: 3_000 })])
  for (const heal of heals) heal()
  crash('a')
  await pass(30_000)
  return { ...cluster, b, wasWritten: write.status === 'fulfilled' }
}

t.test('absent managers leave one voter, which goes on writing, and whose loss needs a recovery', async (t) => {
  const { b, wasWritten, start, dirOf } = await loseOneWhileThreeAreAway(t, {})
  t.equal(wasWritten, true)
  await t.rejects(b.kv.increment('orders'), { code: 'ERR_SKEIN_NO_QUORUM', message: /0 of 1 managers.*skein raft recover/ })
  await b.stop()
  await recoverRaftDir(dirOf('b'))
  const { kv } = await start('b')
  t.strictSame([await kv.increment('orders'), await kv.getText('late')], [2, 'stored'])
})

t.test('with a fixed number, writes wait for the absent managers, and resume without the lost one', async (t) => {
  const { b, wasWritten } = await loseOneWhileThreeAreAway(t, { managers: 5 })
  t.strictSame([wasWritten, await b.kv.increment('orders')], [false, 2])
})

t.test('a version that crashes at startup leaves the old instance working', async (t) => {
  const { a, start, crash } = await app(t)
  await start('b')
  const startedMs = clock.now()
  const third = start('c').then(() => clock.now() - startedMs)
  await pass(5_000)
  t.equal(await votersOf(a), 'a', 'two newcomers get no votes')
  t.ok((await third) > 9_000, 'the third instance waits until the second has proved itself')
  t.equal(await votersOf(a), 'abc')
  crash('c')
  await pass(3_000)
  t.equal(await votersOf(a), 'a')
  crash('b')
  t.equal(await a.kv.increment('orders'), 1)
})

t.test('an instance that leaves just after another has crashed waits until the dead one has lost its vote', async (t) => {
  const { a, start, crash } = await app(t, { dir: undefined })
  const [b] = await Promise.all([start('b'), start('c')])
  crash('c')
  await b?.stop()
  t.strictSame([await votersOf(a), await a.kv.increment('orders')], ['a', 1])
})

t.test('an instance that leaves just after the leader has crashed gives up its vote, whoever is elected', async (t) => {
  for (const [leaving, staying] of ['bc', 'cb', 'bc', 'cb'].map((pair) => [...pair])) {
    const { start, crash } = await app(t, { dir: undefined })
    const [leaver, stayer] = (await Promise.all([start(leaving ?? ''), start(staying ?? '')])) as [Peer, Peer]
    crash('a')
    await leaver.stop()
    t.strictSame([await votersOf(stayer), await stayer.kv.getText('order')], [staying, 'paid'])
  }
})

t.test('instances that stop in turn leave one voter, and the others name it', async (t) => {
  const { a, start } = await app(t)
  const [b, c] = await Promise.all([start('b'), start('c')])
  const join = (await b.invite('manager')).replace(/@.*/, `@${b.address}`)
  for (const peer of [a, b]) await peer.stop()
  t.equal(await c.kv.increment('orders'), 1)
  await c.stop()
  const lines: string[] = []
  const returning = start('b', { logger: { ...silentLogger, error: (_, line) => void lines.push(line) } })
  await t.rejects(start('d', { join }), { message: /the quorum is lost: this manager reaches 0 of 1 voters \(missing: c\)/ })
  await pass(2_000)
  t.match(lines, [/the quorum is lost.*missing: c.*Restart the missing managers/])
  await start('c')
  t.equal(await (await returning).kv.getText('order'), 'paid')
})

t.test('instances that stop together keep three votes, so any two can start again', async (t) => {
  const { a, start } = await app(t)
  const all = [a, ...(await Promise.all([start('b'), start('c')]))]
  await Promise.all(all.map((peer, at) => pass(150 * (2 - at)).then(() => peer.stop())))
  const late = new AbortController()
  const cancel = clock.after(30_000, () => late.abort())
  const [b] = await Promise.all(['b', 'c'].map((name) => start(name, { signal: late.signal })))
  cancel()
  t.equal(await b?.kv.getText('order'), 'paid')
})

for (const afterMs of [300, 505, 515, 530])
  t.test(`an instance is killed ${afterMs} ms into its stop, and the oldest goes on alone`, async (t) => {
    const { a, start, crash } = await app(t)
    const b = await start('b')
    await pass(11_000)
    await start('c')
    t.equal(await votersOf(a), 'abc')
    const stopped = b.stop()
    await pass(afterMs)
    crash('b')
    await stopped
    t.strictSame([await a.kv.increment('orders'), await votersOf(a)], [1, 'a'])
  })

// How soon the stopping voter loses its link to the crashed one depends on their last ping, so the wait varies.
for (const { electionTicks, waitMs } of [
  { electionTicks: 10, waitMs: 11_000 },
  { electionTicks: 20, waitMs: 22_000 },
  { electionTicks: 20, waitMs: 24_000 },
  { electionTicks: 20, waitMs: 26_000 },
])
  t.test(`the oldest crashes as it is to lead during a stop (${electionTicks} ticks, after ${waitMs} ms)`, async (t) => {
    const { start, crash } = await app(t, { timing: { electionTicks } })
    const [b, c] = await Promise.all([start('b'), start('c')])
    const heal = crash('a')
    const leader = await eventually('a younger manager leads', async () => [b, c].find((peer) => peer.leading))
    heal()
    await pass(waitMs)
    t.equal(await votersOf(leader), 'abc')
    const { transferLeadership } = RaftRunner.prototype
    const transfers = t.capture(RaftRunner.prototype, 'transferLeadership', function (this: RaftRunner, to: number) {
      crash('a')
      return transferLeadership.call(this, to)
    })
    await (leader === b ? c : b).stop()
    t.equal(transfers().length, 1)
    t.strictSame([await leader.kv.increment('orders'), await votersOf(leader)], [1, leader.name])
  })

t.test('with a fixed number, voters that stop together wait until the standbys have taken their votes', async (t) => {
  const { a, start } = await app(t, { managers: 3 })
  const voters = [a, await start('b'), await start('c')]
  const [d] = await Promise.all([start('d'), start('e')])
  await Promise.all(voters.map((peer) => peer.stop()))
  t.match(await votersOf(d), /^[abc]de$/)
  t.equal(await d.kv.increment('orders'), 1)
})

t.test('managers that disagree settle on the most conservative value, and a problem names them', async (t) => {
  const { a, start } = await app(t)
  const b = await start('b', { managers: 3 })
  t.equal(await votersOf(a), 'ab')
  t.match((await a.problems()).items, [
    { id: 'voting', detail: '3 on b; auto on a; the most conservative value applies, which is 3' },
  ])
  await b.stop()
  await start('b')
  t.strictSame([await votersOf(a), await problemsOf(a)], ['a', []])
})

t.test('a manager gets a vote once the leader has dialled it, or if no other is left', async (t) => {
  const { a, start } = await app(t)
  const hidden = await start('b', { advertise: '127.0.0.1:9' })
  await start('c')
  await pass(15_000)
  t.equal(await votersOf(a), 'a')
  await hidden.nodes.demote('c')
  await a.stop()
  t.strictSame([await votersOf(hidden), await hidden.kv.getText('order')], ['b', 'paid'])
})

t.test('the only voter can be demoted, because a standby takes its place', async (t) => {
  const { a, start } = await app(t)
  const b = await start('b')
  await b.nodes.demote('a')
  await eventually('it is a worker', async () => a.role === 'worker')
  t.equal(await votersOf(b), 'b')
})

t.test('a holder whose lease ends without a quorum is told so', async (t) => {
  const { a, start, crash } = await app(t, { managers: 2 })
  await start('b')
  const { signal } = await a.locks.acquire('report')
  crash('b')
  await eventually('the lock is lost', async () => signal.aborted)
  t.match(signal.reason, { message: /lost their quorum/ })
})

t.test('a manager that stays away for a day is forgotten, and joins again as a new node', async (t) => {
  const timing = { tickMs: 1_000, electionTicks: 3 }
  const { a, start, calendar } = await app(t, { timing })
  const [b, c] = [await start('b'), await start('c')]
  await a.nodes.label('c', { 'skein.hold-level': '11' })
  const id = b.id
  for (const peer of [b, c]) await peer.stop()
  calendar.aheadMs += dayMs
  const names = async () => (await a.nodes.list()).items.map(({ name }) => name).sort()
  await pass(60_000)
  t.strictSame(await names(), ['a', 'b', 'c'], 'a leader first waits for some minutes itself')
  await pass(600_000)
  t.strictSame(await names(), ['a', 'c'], 'a manager that holds the level stays')
  await t.rejects(start('b', { join: undefined }), {
    code: 'ERR_SKEIN_REMOVED',
    message: /forgotten it; start it with a join string/,
  })
  const again = await start('b')
  t.not(again.id, id)
  t.equal(await again.kv.getText('order'), 'paid')
  await again.stop()
  await a.nodes.remove('b')
  await t.rejects(start('b'), { code: 'ERR_SKEIN_REMOVED', message: /was removed/ }, "an operator's removal stands")
})

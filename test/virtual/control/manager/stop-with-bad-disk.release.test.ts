/** Stops or cuts off one of three instances while a disk is slow or hangs. Writes must go on, whoever leads. */
import t, { type Test } from 'tap'
import { split, type TestNode } from '../../../cluster/test-nodes.js'
import { clock, pass } from '../../support.js'
import { hangs, nodesWithBadDisks } from './bad-disks.js'

const names = 'abc'

/** Starts a and b, and much later c, and lets `leader` lead. */
async function app(t: Test, leader: string, electionTicks = 10) {
  const { nodes, syncMsOf, raftOf, votersBy } = nodesWithBadDisks(t, names, { timing: { electionTicks } })
  const [a, b, c] = nodes as [TestNode, TestNode, TestNode]
  const join = await (await a.start()).invite('manager')
  await b.start({ join })
  await pass(2_200 * electionTicks)
  await c.start({ join })
  if (leader !== 'a') await raftOf('a').transferLeadership(raftOf(leader).status().id)
  await pass(200)
  t.strictSame([raftOf(leader).status().role, votersBy(leader)], ['leader', 'abc'])
  return { a, b, c, syncMsOf, votersBy }
}

/** Resolves to the number of writes. None may fail. */
async function writeDuring({ peer }: TestNode, action: () => Promise<unknown>): Promise<number> {
  let [writes, isWriting] = [0, true]
  const writer = (async () => {
    for (; isWriting; await pass(20)) writes = await peer.kv.increment('orders')
  })()
  await action()
  isWriting = false
  await writer
  return writes
}

// With syncs below the election timeout, `a` can win an election at once and become the only voter, which is a known issue.
for (const { leader, syncMs } of [
  ...[...'bc'].flatMap((leader) => [1_200, 1_900, 3_000].map((syncMs) => ({ leader, syncMs }))),
  ...[...names].map((leader) => ({ leader, syncMs: hangs })),
])
  t.test(`c stops while ${leader} leads and a's disk syncs in ${syncMs} ms`, async (t) => {
    const { b, c, syncMsOf, votersBy } = await app(t, leader)
    await pass(11_000)
    syncMsOf.set('a', syncMs)
    const writes = await writeDuring(b, () => c.stop())
    for (let each = 1; each <= 20; each++) {
      const beganMs = clock.now()
      t.equal(await b.peer.kv.increment('orders'), writes + each)
      t.ok(clock.now() - beganMs < 100, 'no transfer and no bad disk delays the write')
      await pass(500)
    }
    t.equal(votersBy('b'), 'b')
  })

t.test('a newcomer that leads does not become the only voter when the older manager is slow', async (t) => {
  const { a, b, c, syncMsOf } = await app(t, 'c')
  syncMsOf.set('b', 400)
  const writes = await writeDuring(b, () => pass(1_000).then(() => a.stop()))
  split([c], [b])
  t.equal(await b.peer.kv.increment('orders'), writes + 1)
})

t.test('a younger leader whose disk hangs hands over at once when another voter stops', async (t) => {
  const { b, syncMsOf, votersBy } = await app(t, 'c')
  await pass(11_000)
  syncMsOf.set('c', hangs)
  const beganMs = clock.now()
  await b.stop()
  t.ok(clock.now() - beganMs < 2_000, `the stop took ${clock.now() - beganMs} ms`)
  t.equal(votersBy('a'), 'a')
})

t.test('with a long election timeout, a stopping voter waits until a leader with a hung disk has handed over', async (t) => {
  const { b, c, syncMsOf, votersBy } = await app(t, 'a', 50)
  await pass(55_000)
  syncMsOf.set('a', hangs)
  await c.stop()
  t.strictSame([await b.peer.kv.increment('orders'), votersBy('b')], [1, 'b'])
})

for (const syncMs of [1_500, 2_200, 3_000])
  t.test(`a younger leader whose disk syncs in ${syncMs} ms hands over while the third voter is cut off`, async (t) => {
    const { a, b, c, syncMsOf, votersBy } = await app(t, 'c')
    await pass(11_000)
    syncMsOf.set('c', syncMs)
    split([b], [a, c])
    await pass(30_000)
    t.strictSame([await a.peer.kv.increment('orders'), votersBy('a')], [1, 'a'])
  })

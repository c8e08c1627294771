/** Stops one of three instances while the leader must not become the only voter. */
import t, { type Test } from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { RaftRunner } from '../../../../lib/raft/runner/index.js'
import { RaftDisk } from '../../../../lib/raft/wal/index.js'
import { split, TestNode } from '../../../cluster/test-nodes.js'
import { network } from '../../network.js'
import { clock, freshDir, pass } from '../../support.js'

/** Starts a and b, and much later c, which then leads. `delays` holds back the writes to a disk, by the order of the starts. */
async function app(t: Test) {
  const [{ append }, { start }] = [RaftDisk.prototype, RaftRunner.prototype]
  const [disks, runners, delays] = [[] as RaftDisk[], [] as RaftRunner[], new Map<number, () => Promise<unknown>>()]
  t.capture(RaftDisk.prototype, 'append', async function (this: RaftDisk, batches: Parameters<typeof append>[0]) {
    if (!disks.includes(this)) disks.push(this)
    await delays.get(disks.indexOf(this))?.()
    return await append.call(this, batches)
  })
  t.capture(RaftRunner.prototype, 'start', function (this: RaftRunner) {
    runners.push(this)
    return start.call(this)
  })
  const nodes = [...'abc'].map((name) => new TestNode(name, freshDir(t), { network, options: { logger: silentLogger } }))
  const [a, b, c] = nodes as [TestNode, TestNode, TestNode]
  t.teardown(() => {
    delays.clear()
    return Promise.all(nodes.map((node) => node.stop()))
  })
  const join = await (await a.start()).invite('manager')
  await b.start({ join })
  await pass(22_000)
  await c.start({ join })
  await runners[0]?.transferLeadership(runners[2]?.status().id ?? 0)
  await pass(200)
  return { a, b, c, delays }
}

t.test('a newcomer that leads does not become the only voter when the older manager is slow', async (t) => {
  const { a, b, c, delays } = await app(t)
  delays.set(1, () => pass(400))
  let isWriting = true
  const writer = (async () => {
    for (; isWriting; await pass(20)) await b.peer.kv.increment('orders')
  })()
  await pass(1_000)
  await a.stop()
  isWriting = false
  await writer
  split([c], [b])
  await t.resolves(b.peer.kv.increment('orders'))
})

t.test('a leader whose disk hangs hands over at once when another voter stops', async (t) => {
  const { b, delays } = await app(t)
  await pass(11_000)
  const repaired = Promise.withResolvers<void>()
  delays.set(2, () => repaired.promise)
  const beganMs = clock.now()
  await b.stop()
  repaired.resolve()
  t.ok(clock.now() - beganMs < 2_000, `the stop took ${clock.now() - beganMs} ms`)
})

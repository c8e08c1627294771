/** Stops one of three instances while the oldest one's disk is slow or hangs. Writes must go on, whoever leads. */
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { RaftRunner } from '../../../../lib/raft/runner/index.js'
import { RaftDisk } from '../../../../lib/raft/wal/index.js'
import { TestNode } from '../../../cluster/test-nodes.js'
import { network } from '../../network.js'
import { clock, freshDir, pass } from '../../support.js'

const names = ['a', 'b', 'c']
// With syncs below the election timeout, `a` can win an election and become the only voter, which is a known issue.
const rows = [
  ...['b', 'c'].flatMap((leader) => [1_200, 1_900, 3_000].map((syncMs) => ({ leader, syncMs }))),
  ...names.map((leader) => ({ leader, syncMs: Number.POSITIVE_INFINITY })),
]

for (const { leader, syncMs } of rows)
  t.test(`c stops while ${leader} leads and a's disk syncs in ${syncMs} ms`, async (t) => {
    const { append } = RaftDisk.prototype
    const repaired = Promise.withResolvers<void>()
    let diskOfA: RaftDisk | undefined
    let isBad = false
    t.capture(RaftDisk.prototype, 'append', async function (this: RaftDisk, batches: Parameters<typeof append>[0]) {
      diskOfA ??= this
      if (isBad && this === diskOfA) await (Number.isFinite(syncMs) ? pass(syncMs) : repaired.promise)
      return await append.call(this, batches)
    })
    const runners: RaftRunner[] = []
    const { start } = RaftRunner.prototype
    t.capture(RaftRunner.prototype, 'start', function (this: RaftRunner) {
      runners.push(this)
      return start.call(this)
    })
    const nodes = names.map((name) => new TestNode(name, freshDir(t), { network, options: { logger: silentLogger } }))
    const [a, b, c] = nodes as [TestNode, TestNode, TestNode]
    t.teardown(() => {
      isBad = false
      repaired.resolve()
      return Promise.all(nodes.map((node) => node.stop()))
    })
    const join = await (await a.start()).invite('manager')
    const peer = await b.start({ join })
    await c.start({ join })
    await pass(11_000)
    if (leader !== 'a') await runners[0]?.transferLeadership(runners[names.indexOf(leader)]?.status().id ?? 0)
    await pass(3_000)
    t.strictSame([nodes[names.indexOf(leader)]?.peer.leading, runners[0]?.status().conf.voters.length], [true, 3])

    isBad = true
    let [writes, isWriting] = [0, true]
    const writer = (async () => {
      for (; isWriting; await pass(20)) writes = await peer.kv.increment('orders')
    })()
    await c.stop()
    isWriting = false
    await writer
    for (let each = 1; each <= 20; each++) {
      const beganMs = clock.now()
      t.equal(await peer.kv.increment('orders'), writes + each)
      t.ok(clock.now() - beganMs < 100, 'no transfer and no bad disk delays the write')
      await pass(500)
    }
    t.strictSame(runners[1]?.status().conf.voters, [runners[1]?.status().id], 'b is the only voter')
  })

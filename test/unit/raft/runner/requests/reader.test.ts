/**
 * Tests the deadlines of linearizable reads. `ReadCoordinator` holds a read until the Raft core reports that a round of
 * heartbeats has confirmed it with a quorum.
 *
 * The default deadline is three election timeouts. A read expires only when enough ticks have also fired: half of its deadline or
 * of an election timeout, whichever is less. A stalled process fires no ticks, so the stall alone fails no read.
 */
import t from 'tap'
import { seededRandom } from '../../../../../lib/base/random.js'
import { ReadCoordinator } from '../../../../../lib/raft/runner/requests/reader.js'

/** A reader whose core never confirms a round by itself. A tick lasts 10 ms, and an election timeout 100 ms. */
function setUp() {
  let nowMs = 0
  const requests: Uint8Array[] = []
  const options = { clock: { now: () => nowMs }, random: seededRandom(1), tickMs: 10, electionTicks: 10, maxPendingReads: 9 }
  const node = { readIndex: (context: Uint8Array) => requests.push(context) }
  const applier = { appliedIndex: 1, conf: { voters: [1, 2, 3], votersOutgoing: [], learners: [] } }
  const reader = new ReadCoordinator(node as never, options as never, applier as never, () => undefined)
  const tickAfter = (ms: number) => {
    nowMs += ms
    reader.tick(nowMs, () => ({ voters: 3, reachable: 3 }) as never)
  }
  return { reader, requests, tickAfter }
}

t.test('a read outlives a stall of its own process, and is confirmed after it', async (t) => {
  const { reader, requests, tickAfter } = setUp()
  const read = reader.confirmed({})
  tickAfter(5_000)
  reader.startRound()
  tickAfter(10)
  reader.onReadStates(requests.map((requestCtx) => ({ index: 1, requestCtx })))
  reader.applied()
  await t.resolves(read)
})

// `stallMs` is the time until the first tick, and `ticks` is the number of ticks after which the read must fail.
for (const [name, deadlineMs, stallMs, ticks] of [
  ['at its default deadline', undefined, 10, 30],
  ['at a short deadline', 20, 10, 2],
  ['half an election timeout after a stall', undefined, 5_000, 5],
] as const) {
  t.test(`an unconfirmed read fails ${name}`, async (t) => {
    const { reader, tickAfter } = setUp()
    const failed = t.rejects(reader.confirmed(deadlineMs === undefined ? {} : { deadlineMs }), { code: 'ERR_SKEIN_NO_QUORUM' })
    let counted = 0
    while (reader.pending > 0) tickAfter(counted++ === 0 ? stallMs : 10)
    t.equal(counted, ticks)
    await failed
  })
}

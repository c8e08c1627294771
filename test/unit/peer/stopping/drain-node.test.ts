/**
 * Tests `drainNode`, which moves a stopping node's tasks elsewhere. It saves a drain marker on disk, so that the node can undo
 * its own drain after a restart.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { drainNode } from '../../../../lib/peer/stopping/drain-node.js'
import type { Cluster } from '../../../../lib/protocol/contract/cluster.js'

/**
 * Drains a node whose tasks take 2 s to move. Returns when the drain ended, and its actions in order, where `keep` is the saving
 * of the marker. `before` is the node's initial availability.
 * @param fails how often saving the drain marker fails
 */
async function drain(fails: number, { before = 'active', timeoutMs = 10_000, isAnswerLost = false } = {}) {
  const clock = new ManualClock({ wallStartMs: 0 })
  const goneMs = 2_000
  const did: string[] = []
  const nodes = {
    get: async (_ref: string, { deadlineMs }: { readonly deadlineMs: number }) => {
      if (deadlineMs > 3_600_000)
        throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'as calls do', { option: 'deadlineMs', got: deadlineMs })
      return { availability: before, tasks: clock.now() < goneMs ? 3 : 0 }
    },
    drain: async () => {
      did.push('drain')
      if (isAnswerLost) throw new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', 'no answer came', { requestId: 'r' })
    },
  } as unknown as Cluster['nodes']
  const draining = async (): Promise<void> => {
    if (fails-- > 0) throw new SkeinError('ERR_SKEIN_DIR_UNUSABLE', 'no space left', { dir: 'here' })
    did.push('keep')
  }
  const none = (): void => undefined
  const logger = { debug: none, info: none, warn: none, error: none }
  let isOver = false
  void drainNode({ node: 'w1', nodes, clock, logger, timeoutMs, draining }).then(() => {
    isOver = true
  })
  while (!isOver && clock.now() < 60_000) {
    for (let tick = 0; tick < 10; tick++) await new Promise((resolve) => setImmediate(resolve))
    if (!isOver) clock.advance(100)
  }
  return { atMs: clock.now(), did }
}

t.test('a stopping node waits for its tasks to move, even if its disk is full', async (t) => {
  t.same(await drain(1), { atMs: 2_000, did: ['drain', 'keep'] }, 'the marker is retried at the end')
  t.same(await drain(2), { atMs: 2_000, did: ['drain'] })
  t.same(
    await drain(0, { timeoutMs: 7_200_000 }),
    { atMs: 2_000, did: ['keep', 'drain'] },
    'the drain timeout may exceed the longest timeout of a call',
  )
})

t.test('the drain marker is saved before the drain, in case of a kill or a lost answer', async (t) => {
  t.same(await drain(0), { atMs: 2_000, did: ['keep', 'drain'] })
  t.same(await drain(0, { isAnswerLost: true }), { atMs: 0, did: ['keep', 'drain'] })
})

t.test('an already drained node keeps its availability and its marker', async (t) => {
  t.same(await drain(0, { before: 'drain' }), { atMs: 2_000, did: [] })
  t.same(await drain(0, { before: 'pause' }), { atMs: 2_000, did: ['drain'] })
})

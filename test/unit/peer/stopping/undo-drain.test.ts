/**
 * Tests `NodeReactivator`, with which a restarted node undoes the drain that it started when it stopped. It activates the node,
 * and then calls `done` to record that on disk. `refusedAs` is the caller's role in a refusal, and `returning` means that its
 * certificate must be renewed first.
 */
import { setImmediate as tick } from 'node:timers/promises'
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { silentLogger } from '../../../../lib/base/logger.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { NodeReactivator } from '../../../../lib/peer/stopping/undo-drain.js'
import type { Cluster } from '../../../../lib/protocol/contract/cluster.js'

/** A drained node with a given number of failing manager calls, followed by failing disk writes. */
function drained({ failures = 0, diskFailures = 0, refusedAs = '' } = {}) {
  const clock = new ManualClock()
  const did: string[] = []
  const nodes = {
    activate: async () => {
      if (failures-- > 0) throw new Error('no quorum')
      if (refusedAs !== '')
        throw new SkeinError('ERR_SKEIN_FORBIDDEN', 'no', { role: refusedAs, verb: 'control.nodes.availability' })
      did.push('activate')
    },
  } as unknown as Cluster['nodes']
  const done = async (): Promise<void> => {
    if (diskFailures-- > 0) throw new Error('no space left')
    did.push('done')
  }
  const undraining = new NodeReactivator({ node: 'n', nodes, clock, logger: silentLogger, done })
  const pass = async (ms: number): Promise<void> => {
    clock.advance(ms)
    for (let times = 0; times < 5; times++) await tick()
  }
  return { undraining, did, clock, pass }
}

t.test('an operator’s drain is left alone, but a refusal for an invalid certificate is retried', async (t) => {
  // A worker is refused when it tries to undo a drain that an operator has set.
  const operators = drained({ refusedAs: 'worker' })
  await operators.undraining.start()
  t.same(operators.did, ['done'])
  t.equal(operators.clock.pending, 0)
  const early = drained({ refusedAs: 'returning' })
  await early.undraining.start()
  t.same(early.did, [])
  t.equal(early.clock.pending, 1)
  await early.undraining.stop()
})

t.test('activation is retried until it succeeds or the peer stops', async (t) => {
  const { undraining, did, clock, pass } = drained({ failures: 3 })
  await undraining.start()
  await pass(5_000)
  await pass(5_000)
  t.same(did, [])
  await pass(5_000)
  t.same(did, ['activate', 'done'])
  t.equal(clock.pending, 0)
  const stopped = drained({ failures: 3 })
  await stopped.undraining.start()
  await stopped.undraining.stop()
  await stopped.pass(60_000)
  t.same(stopped.did, [])
  t.equal(stopped.clock.pending, 0)
})

t.test('while its disk is full the node is not activated again and again', async (t) => {
  const { undraining, did, pass } = drained({ diskFailures: 2 })
  await undraining.start()
  await pass(5_000)
  await pass(5_000)
  t.same(did, ['activate', 'done'])
})

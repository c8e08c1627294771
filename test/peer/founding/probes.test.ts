/**
 * Tests `JoinProbes`, which delays the bootstrap of a new cluster while one of the join addresses might belong to an existing
 * cluster.
 */
import t from 'tap'
import { type JoinProbeResult, JoinProbes } from '../../../lib/peer/founding/probes.js'

t.test('an address delays a bootstrap according to its probe results', async (t) => {
  // Columns: the expected delay in milliseconds (undefined if the bootstrap stays blocked), then the probe results in order.
  const table: readonly (readonly [number | undefined, ...JoinProbeResult[]])[] = [
    [0, 'closed'],
    [0, 'foreign'],
    [0, 'founder', 'unresponsive'],
    [0, 'unresponsive', 'closed'],
    [3_000, 'unreachable'],
    [60_000],
    [60_000, 'closed', 'unresponsive'],
    [60_000, 'unresponsive', 'unreachable'],
    [undefined, 'member', 'closed'],
  ]
  for (const [delayMs, ...results] of table) {
    const probes = new JoinProbes()
    probes.list(['a'], 0)
    for (const result of results) probes.saw('a', result, 0)
    t.equal(
      [0, 2_999, 3_000, 59_999, 60_000].find((nowMs) => probes.mayBootstrap(nowMs)),
      delayMs,
      results.join(),
    )
  }
})

t.test('a bootstrap waits for the first lookup, and for an unresponsive address that has left DNS', async (t) => {
  const probes = new JoinProbes()
  t.notOk(probes.mayBootstrap(0))
  probes.list(['a', 'b'], 0)
  probes.saw('a', 'unresponsive', 500)
  probes.list([], 1_000)
  t.strictSame([probes.awaited(1_000), probes.skipped], [['a'], ['a (unresponsive)']])
})

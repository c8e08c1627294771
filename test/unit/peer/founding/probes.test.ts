/**
 * Tests `JoinProbes`, which delays the bootstrap of a new cluster while one of the join addresses might belong to an existing
 * cluster. `list` sets the addresses, and `saw` records a probe's result. Both take the time last.
 *
 * Three results cause no delay: `closed` (connection refused), `foreign` (a peer that does not know the join token) and `founder`
 * (another peer waiting to bootstrap). An `unreachable` address delays it by 3 s, and a `member` of a cluster for ever. An
 * unprobed address delays it by 60 s, as does an `unresponsive` one, which accepts connections and may be a blocked member.
 */
import t from 'tap'
import { type JoinProbeResult, JoinProbes } from '../../../../lib/peer/founding/probes.js'

t.test('an address delays a bootstrap according to its probe results', async (t) => {
  // Columns: the expected delay in milliseconds (undefined if the bootstrap stays blocked), then the probe results in order. The
  // last result counts, except that `member` is final, a slow `founder` stays a founder, and `unreachable` does not replace
  // `unresponsive`.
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
  // `awaited` lists the addresses that still delay the bootstrap, and `skipped` those without a usable response.
  t.strictSame([probes.awaited(1_000), probes.skipped], [['a'], ['a (unresponsive)']])
})

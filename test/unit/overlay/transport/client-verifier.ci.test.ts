/**
 * Tests `ClientVerifier`, which closes the connections of clients whose certificates are no longer valid. It works in batches,
 * because signature checks block the event loop.
 */
import t from 'tap'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { ClientVerifier } from '../../../../lib/overlay/transport/client-verifier.js'
import type { Link } from '../../../../lib/overlay/transport/index.js'

t.test('a thousand links are verified in small batches, skipping those of nodes', async (t) => {
  const clock = new ManualClock()
  const verifier = new ClientVerifier(clock)
  let checks = 0
  const closed: number[] = []
  const links = Array.from({ length: 1_000 }, (_, number) => ({
    isUp: true,
    identity: { role: number % 10 === 0 ? 'worker' : 'app' },
    get isStillTrusted() {
      checks++
      return number !== 999
    },
    close: () => closed.push(number),
  })) as unknown as Link[]
  verifier.verify(links)
  t.ok(checks > 0 && checks < 50, `${checks} at once`)
  for (let step = 0; step < 5; step++) {
    const before = checks
    clock.advance(100)
    verifier.verify(links) // the trust changes over and over
    t.ok(checks - before < 50)
  }
  clock.advance(10_000)
  t.same(closed, [999], 'repeated calls do not keep the last link from being checked')
  t.equal(clock.pending, 0)
  verifier.verify(links)
  verifier.stop()
  t.equal(clock.pending, 0)
})

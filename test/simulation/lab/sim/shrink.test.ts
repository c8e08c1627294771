/**
 * Tests `shrink`, which reduces a failing run of the Raft simulator to a simpler one. The option `electionsAsInEtcd` provokes the
 * failure: it lets a candidate request votes before its term is durable.
 */
import t from 'tap'
import { shrink, simulate } from '../../../../lib/lab/sim/index.js'
import { RawNode } from '../../../../lib/raft/core/index.js'

t.test('a shrunk run violates the same invariant with fewer fault types', (t) => {
  const hooks = {
    createCore: (config: ConstructorParameters<typeof RawNode>[0]) => new RawNode({ ...config, electionsAsInEtcd: true }),
  }
  const options = { eventsMax: 800, hooks }
  let failed = simulate({ ...options, seed: 1 })
  for (let seed = 2; seed <= 200 && failed.outcome !== 'violated'; seed++) failed = simulate({ ...options, seed })
  if (failed.outcome !== 'violated') throw new Error('no seed failed')
  const shorter = shrink(failed, options)
  const again = simulate({ ...options, ...shorter })
  t.match(again, { outcome: 'violated', check: failed.check, step: shorter.step })
  // `without` lists the fault types that shrinking could disable while the run still failed.
  t.ok(shorter.without.length > 5, shorter.without.join(','))
  t.end()
})

/**
 * A property test of gossip's eventual consistency. After random joins, crashes, restarts, writes, deletions, partitions and
 * message loss, every node must show exactly the rows that the live nodes wrote. `GossipNet` runs the real protocol on a
 * simulated network, in virtual time. A node starts each time with a new "epoch" and no rows.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { GossipNet } from './gossip-net.js'

interface ExpectedNode {
  readonly rows: Map<string, string>
  epoch: number
  /** Epochs for a node that lost its counter. No epoch is used twice. */
  lostEpoch: number
  up: boolean
}

/**
 * `fail` makes all nodes consider a node failed, even if it runs, which hides its rows. `split` partitions the nodes by the bits
 * of `mask`.
 */
type Step =
  | { readonly action: 'write'; readonly node: number; readonly key: number; readonly value: number }
  | { readonly action: 'remove'; readonly node: number; readonly key: number }
  | { readonly action: 'join' | 'crash' | 'restart' | 'fail' | 'forget-epoch'; readonly node: number }
  | { readonly action: 'split'; readonly mask: number }
  | { readonly action: 'heal' }
  | { readonly action: 'lossy'; readonly percent: number }
  | { readonly action: 'run'; readonly ms: number }

const nodesMax = 6
const node = fc.integer({ min: 0, max: nodesMax - 1 })
const key = fc.integer({ min: 0, max: 7 })
const stepArbitrary: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({ action: fc.constant('write' as const), node, key, value: fc.integer({ min: 0, max: 5 }) }),
  },
  { weight: 4, arbitrary: fc.record({ action: fc.constant('remove' as const), node, key }) },
  {
    weight: 2,
    arbitrary: fc.record({ action: fc.constantFrom('join', 'crash', 'crash', 'restart', 'fail', 'forget-epoch' as const), node }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ action: fc.constant('split' as const), mask: fc.integer({ min: 0, max: 2 ** nodesMax - 1 }) }),
  },
  { weight: 1, arbitrary: fc.record({ action: fc.constant('heal' as const) }) },
  { weight: 1, arbitrary: fc.record({ action: fc.constant('lossy' as const), percent: fc.constantFrom(0, 0, 30, 90) }) },
  // Short enough for partitions to be missed, long enough for tombstones (3 s here) to be forgotten meanwhile.
  { weight: 6, arbitrary: fc.record({ action: fc.constant('run' as const), ms: fc.constantFrom(100, 300, 1_000, 5_000) }) },
)

const idOf = (number: number): string => `node0000000${number}`

/** Runs the steps, ends all faults and lets gossip settle. Describes the first node that disagrees, if any. */
function play(steps: readonly Step[], seed: number): string | undefined {
  const net = new GossipNet(seed, { tombstoneMs: 3_000, hideMs: 60_000 })
  const truth = Array.from(
    { length: nodesMax },
    (): ExpectedNode => ({ rows: new Map(), epoch: 1_000, lostEpoch: 1_000, up: false }),
  )
  const start = (number: number, counts: 'on' | 'lost-count' = 'on'): void => {
    const its = truth[number] as ExpectedNode
    its.up = true
    its.rows.clear()
    net.start(idOf(number), counts === 'on' ? ++its.epoch : --its.lostEpoch)
  }
  for (const number of [0, 1, 2]) start(number)
  for (const step of steps) {
    switch (step.action) {
      case 'write':
        if (truth[step.node]?.up !== true) break
        net.write(idOf(step.node), `k${step.key}`, `v${step.value}`)
        truth[step.node]?.rows.set(`k${step.key}`, `v${step.value}`)
        break
      case 'remove':
        if (truth[step.node]?.up !== true) break
        net.remove(idOf(step.node), `k${step.key}`)
        truth[step.node]?.rows.delete(`k${step.key}`)
        break
      case 'join':
        if (truth[step.node]?.up === false) start(step.node)
        break
      case 'crash':
        if (truth[step.node]?.up !== true) break
        net.stop(idOf(step.node))
        ;(truth[step.node] as ExpectedNode).up = false
        for (const { space } of net.nodes.values()) space.setOwnerState(idOf(step.node), 'failed', net.nowMs)
        break
      case 'restart':
        if (truth[step.node]?.up !== true) break
        net.stop(idOf(step.node))
        start(step.node)
        for (const { space } of net.nodes.values()) space.setOwnerState(idOf(step.node), 'alive', net.nowMs)
        break
      case 'forget-epoch':
        // The node restarts with a lower epoch, as after a lost disk or a clock that was set back.
        if (truth[step.node]?.up !== true) break
        net.stop(idOf(step.node))
        start(step.node, 'lost-count')
        break
      case 'fail':
        for (const { space } of net.nodes.values()) space.setOwnerState(idOf(step.node), 'failed', net.nowMs)
        break
      case 'split':
        net.split(new Map(truth.map((_its, number) => [idOf(number), (step.mask >> number) & 1])))
        break
      case 'heal':
        net.heal()
        break
      case 'lossy':
        net.loses = () => net.random() * 100 < step.percent
        break
      default:
        net.run(step.ms)
    }
  }
  net.heal()
  net.loses = () => false
  for (const [number, its] of truth.entries()) {
    for (const { space } of net.nodes.values()) space.setOwnerState(idOf(number), its.up ? 'alive' : 'failed', net.nowMs)
  }
  net.run(15_000)
  const rows = truth.flatMap(({ rows, up }, number) =>
    up ? [...rows].map(([key, value]) => `${idOf(number)}/${key}=${value}`) : [],
  )
  const expected = rows.sort().join(' ')
  for (const id of net.nodes.keys()) {
    if (net.visibleState(id) !== expected) return `${id} shows ${net.visibleState(id)}, the owners wrote ${expected}`
    if (net.seenByWatchers(id) !== expected)
      return `${id}'s watchers were told ${net.seenByWatchers(id)}, the owners wrote ${expected}`
  }
  return undefined
}

/** A regression from a random run: an update relayed after its tombstone was purged hid the deletion forever. */
const tombstoneForgottenBeforeItWasHeard: Step[] = [
  { action: 'write', node: 0, key: 7, value: 0 },
  { action: 'run', ms: 100 },
  { action: 'lossy', percent: 90 },
  { action: 'remove', node: 0, key: 7 },
  { action: 'write', node: 0, key: 0, value: 0 },
  { action: 'split', mask: 0 },
  { action: 'write', node: 0, key: 0, value: 0 },
  { action: 'run', ms: 5_000 },
]

t.test(
  'after any joins, crashes, restarts, writes, deletions, partitions and losses everybody shows what the owners wrote',
  async (t) => {
    await fc.assert(
      fc.property(fc.array(stepArbitrary, { minLength: 5, maxLength: 60 }), fc.nat(), (steps, seed) => {
        const fault = play(steps, seed)
        if (fault !== undefined) throw new Error(fault)
      }),
      { numRuns: Number(process.env.SKEIN_RUNS ?? 300), examples: [[tombstoneForgottenBeforeItWasHeard, 0]] },
    )
    t.pass()
  },
)

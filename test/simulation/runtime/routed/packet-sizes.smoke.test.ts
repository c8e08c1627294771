/** Tests how a node finds the largest packet that passes a tunnel. A path answers the probes that it lets through. */
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { PacketSizes } from '../../../../lib/runtime/routed/packet-sizes.js'

function probe(sizes: PacketSizes, rounds: number, passes: (size: number) => boolean): number | undefined {
  for (let round = 0; round < rounds; round++) for (const size of sizes.nextRound().filter(passes)) sizes.recordAnswer(size)
  return sizes.limitBytes
}

t.test('a limit is found within five rounds, and is forgotten once full packets pass', async (t) => {
  for (const [limit, found] of [
    [1419, 1408],
    [1340, 1328],
    [600, 592],
    [200, 576],
  ] as const) {
    const sizes = new PacketSizes(1420)
    t.equal(
      probe(sizes, 5, (size) => size <= limit),
      found,
    )
    t.equal(
      probe(sizes, 5, () => false),
      found,
      'a silent tunnel says nothing about sizes',
    )
    t.equal(
      probe(sizes, 2, () => true),
      undefined,
    )
  }
})

t.test('a path that gets narrower has its limit lowered', async (t) => {
  const sizes = new PacketSizes(1420)
  probe(sizes, 5, (size) => size <= 1340)
  t.equal(
    probe(sizes, 10, (size) => size <= 1200),
    1200,
  )
})

t.test('neither a silent tunnel nor the loss of a fifth of all packets gives a limit', async (t) => {
  t.equal(
    probe(new PacketSizes(1420), 20, () => false),
    undefined,
  )
  const [random, sizes] = [seededRandom(1), new PacketSizes(1420)]
  t.ok(Array.from({ length: 10_000 }, () => probe(sizes, 1, () => random() > 0.2)).every((limit) => limit === undefined))
})

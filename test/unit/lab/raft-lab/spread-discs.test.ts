/** Tests that the messages on the Raft lab's ring never hide each other. */
import * as fc from 'fast-check'
import t from 'tap'
import { type Circle, spreadDiscs } from '../../../../lib/lab/raft-lab/spread-discs.js'

const server = { x: 0, y: 0, radius: 36 }

t.test('discs that are apart stay where they are', async (t) => {
  const discs = [50, 80].map((x) => ({ x, y: 0, radius: 11 }))
  t.strictSame(spreadDiscs(discs, [server]), discs)
})

t.test('no disc overlaps another, or a server', async (t) => {
  const place = fc.integer({ min: -50, max: 50 })
  const disc = fc.record({ x: place, y: place, radius: fc.constantFrom(11, 15) })
  const areApart = (a: Circle, b: Circle) => Math.hypot(a.x - b.x, a.y - b.y) > a.radius + b.radius - 0.001
  const property = fc.property(fc.array(disc, { maxLength: 100, size: 'max' }), (discs) => {
    const all = [server, ...spreadDiscs(discs, [server])]
    return all.length === discs.length + 1 && all.every((a, at) => all.slice(at + 1).every((b) => areApart(a, b)))
  })
  await t.resolves(fc.assert(property, { numRuns: 30, seed: 1 }))
})

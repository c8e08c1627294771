/**
 * Tests gossip traffic and catch-up times with a thousand or more owners (nodes that write rows). A manager (`holder`) relays all
 * rows, a `reader` receives them, and an `author` only sends its own. Periodic comparisons, which open with a `fingerprint`
 * message, repair lost pushes.
 *
 * `Links` simulates the network in virtual time. `link` replaces a node's connections, `write(owners, manager, rowsEach)`
 * delivers new writes of those owners to a manager, and `knows` tells whether a node has them all. `until` returns the
 * milliseconds that passed.
 */
import t from 'tap'
import { Links } from './links.js'

const ownersOf = (count: number): readonly string[] =>
  Array.from({ length: count }, (_, number) => `node${number}`.padEnd(12, 'x'))

/** A manager and a reader linked only to it, both in a steady state with the same owners. */
function settled(count: number): { readonly w: Links; readonly owners: readonly string[] } {
  const w = new Links()
  w.add('m1', 'holder')
  w.add('r1', 'reader')
  w.link('m1', { readers: ['r1'] })
  w.link('r1', { partners: ['m1'] })
  const owners = ownersOf(count)
  w.write(owners, 'm1')
  w.until(() => w.knows('r1', owners))
  w.clock.advance(120_000)
  return { w, owners }
}

t.test('while a thousand owners write two rows a second each, a reader compares at most every other second', async (t) => {
  const { w, owners } = settled(1_000)
  w.sent = []
  for (let flush = 0; flush < 600; flush++) {
    const writing = owners.filter((_, at) => at % 5 === flush % 5)
    w.write(writing, 'm1')
    w.clock.advance(100)
  }
  const comparisons = w.sent.filter(({ from, type }) => from === 'r1' && type === 'fingerprint').length
  t.ok(comparisons <= 30, `${comparisons} in a minute`)
})

t.test('a new manager does not receive the same rows repeatedly', async (t) => {
  const w = new Links()
  w.add('m1', 'holder')
  const owners = ownersOf(1_000)
  w.write(owners, 'm1', 100)
  w.add('m2', 'holder')
  w.link('m1', { partners: ['m2'] })
  w.link('m2', { partners: ['m1'] })
  const tookMs = w.until(() => w.knows('m2', owners))
  t.ok(tookMs <= 5_000, `took ${tookMs} ms`)
  w.clock.advance(10_000)
  const megabytes = w.sent.reduce((sum, { bytes }) => sum + bytes, 0) / 1e6
  // The rows themselves take about 11 MB.
  t.ok(megabytes < 30, `${megabytes} MB for 11`)
})

t.test('with a thousand owners, each deletion of two thousand endpoints reaches a reader within 3 s', async (t) => {
  const { w } = settled(1_000)
  w.add('w1', 'author')
  w.link('w1', { partners: ['m1'] })
  const [own, seen] = [w.table('w1'), w.table('r1')]
  const keys = Array.from({ length: 2_000 }, (_, slot) => `service0000a.${slot}.1`.padEnd(30, '0'))
  const shows = (rows: number) => () => [...seen.rows()].filter(({ owner }) => owner === 'w1').length === rows
  for (let round = 0; round < 4; round++) {
    for (const key of keys) own.set(key, `${round}`.padEnd(70))
    w.until(shows(keys.length))
    for (const key of keys) own.delete(key)
    const tookMs = w.until(shows(0))
    t.ok(tookMs <= 3_000, `after ${tookMs} ms`)
  }
})

t.test('a reader soon receives the rows that its only manager missed during a partition', async (t) => {
  const { w, owners } = settled(5_000)
  w.add('m2', 'holder')
  w.link('m1', { partners: ['m2'], readers: ['r1'] })
  w.link('m2', { partners: ['m1'], readers: ['r2'] })
  w.until(() => w.knows('m2', owners))
  w.clock.advance(10_000)
  // Disconnect the two managers from each other.
  w.link('m1', { readers: ['r1'] })
  w.link('m2', { readers: ['r2'] })
  w.write(owners.slice(0, 1_000), 'm2')
  w.clock.advance(60_000)
  w.link('m1', { partners: ['m2'], readers: ['r1'] })
  w.link('m2', { partners: ['m1'], readers: ['r2'] })
  w.until(() => w.knows('m1', owners))
  const tookMs = w.until(() => w.knows('r1', owners))
  t.ok(tookMs <= 10_000, `after ${tookMs} ms`)
})

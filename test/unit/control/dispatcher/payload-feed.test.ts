/**
 * Tests `PayloadFeed`, with which the leader sends a worker the payloads (secrets or configs) that its tasks need. `next` returns
 * the pieces that fit in a number of bytes, and `dropped` lists the payloads that the worker no longer needs.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { PayloadFeed } from '../../../../lib/control/dispatcher/payload-feed.js'

const ids = ['a', 'b', 'c', 'd']
/** Some payloads are deliberately missing. */
const sizes: Readonly<Record<string, number | undefined>> = { a: 1, b: 7, c: 40 }
const find = (id: string): Uint8Array | undefined => {
  const sizeBytes = sizes[id]
  return sizeBytes === undefined ? undefined : new Uint8Array(sizeBytes)
}

t.test('a worker that follows the feed holds exactly the needed payloads, and receives none twice', async (t) => {
  // Each step sets the needed payloads and the size limit of a message. `beginsAnew` starts a new stream, which resends
  // everything.
  const step = fc.record({ needed: fc.subarray(ids), beginsAnew: fc.boolean(), availableBytes: fc.integer({ min: 1, max: 50 }) })
  const run = () =>
    fc.assert(
      fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
        const feed = new PayloadFeed()
        const stored = new Map<string, number>()
        for (const { needed, beginsAnew, availableBytes } of steps) {
          const wanted = new Set(needed)
          if (beginsAnew) {
            feed.beginAnew()
            stored.clear()
          }
          for (const id of feed.dropped(wanted)) if (!stored.delete(id)) return false
          for (
            let sent = feed.next(wanted, availableBytes, find);
            sent.length > 0;
            sent = feed.next(wanted, availableBytes, find)
          ) {
            if (sent.reduce((sum, { data }) => sum + (data?.length ?? 0), 0) > availableBytes) return false
            for (const { id, data, hasMore = false } of sent) {
              const storedBytes = (stored.get(id) ?? 0) + (data?.length ?? 0)
              if (hasMore !== storedBytes < (sizes[id] ?? 0) || storedBytes > (sizes[id] ?? 0)) return false
              stored.set(id, storedBytes)
            }
          }
          if ([...stored.keys()].sort().join() !== [...needed].sort().join()) return false
          if ([...stored].some(([id, storedBytes]) => storedBytes !== (sizes[id] ?? 0))) return false
        }
        return true
      }),
    )
  await t.resolves(run(), 'in all histories')
})

t.test('a large payload is sent in pieces, and can be dropped and restarted midway', async (t) => {
  const feed = new PayloadFeed()
  const count = (): Uint8Array => Uint8Array.of(0, 1, 2, 3, 4)
  t.same(feed.next(new Set(['a']), 3, count), [{ id: 'a', data: Uint8Array.of(0, 1, 2), hasMore: true }])
  t.same(feed.dropped(new Set()), ['a'])
  t.same(feed.next(new Set(['a']), 4, count), [{ id: 'a', data: Uint8Array.of(0, 1, 2, 3), hasMore: true }])
  t.same(feed.next(new Set(['a', 'b']), 3, count), [
    { id: 'a', data: Uint8Array.of(4) },
    { id: 'b', data: Uint8Array.of(0, 1), hasMore: true },
  ])
  t.same(
    feed.next(new Set(['a', 'b']), 3, () => undefined),
    [{ id: 'b' }],
    'a payload that was removed midway is sent without data',
  )
})

t.test('without capacity nothing is sent, and nothing is lost', async (t) => {
  const feed = new PayloadFeed()
  const needed = new Set(['a', 'd'])
  t.same(feed.next(needed, 0, find), [])
  t.same(feed.next(needed, 1, find), [{ id: 'a', data: new Uint8Array(1) }])
  t.same(feed.next(needed, 1, find), [{ id: 'd' }])
})

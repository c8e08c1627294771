/**
 * Tests which retired volumes are deleted before they expire. A retired volume is an image's VOLUME or an anonymous volume that
 * its replica no longer uses, kept for a restore. Each slot keeps its newest and its largest, within the namespace's quota and,
 * after a day, within a tenth of the disk.
 */
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { evictionsOf } from '../../../../lib/features/volumes/slots/bounds.js'
import type { DataCopy } from '../../../../lib/model/data/transfer.js'
import type { StoreView } from '../../../../lib/protocol/store/view.js'

const diskBytes = 1_000

/**
 * A fake store with these retired volumes.
 * @param rows Oldest first. A slot is one replica, such as `db.1`.
 * @param volumeBytes The quota of the namespace `shop`.
 */
function viewOf(rows: readonly (readonly [slot: string, sizeBytes: number, more?: Partial<DataCopy>])[], volumeBytes?: number) {
  const copies = rows.map(([slot, sizeBytes, more], at) => ({
    id: String(at),
    names: [`/skein-image/data//v${at}@${slot}`],
    node: 'h1',
    sizeBytes,
    atMs: at,
    expiresAtMs: 1e9,
    retired: { service: 'id', diskBytes },
    ...more,
  }))
  return { dataCopies: () => copies, transfers: () => [], namespace: () => ({ quota: { volumeBytes } }) } as unknown as StoreView
}

const dayMs = 86_400_000
/** The indexes of the rows that would be deleted. */
const evicted = (view: StoreView, nowMs = 2 * dayMs) => evictionsOf(view, nowMs).map(({ copy }) => Number(copy.id))

t.test('a volume that exceeds the share of the disk is kept for a day', async (t) => {
  const view = viewOf([['db.1', 500]])
  t.same([evicted(view, dayMs - 1), evicted(view, dayMs)], [[], [0]])
})

t.test('a crash loop cannot displace the real data', async (t) => {
  t.same(
    evicted(
      viewOf([
        ['db.1', 50],
        ['db.1', 1],
        ['db.1', 2],
        ['db.1', 1],
        ['db.2', 1],
      ]),
    ),
    [1, 2],
  )
  t.same(
    evicted(
      viewOf([
        ['db.1', 99],
        ['db.1', 2],
      ]),
    ),
    [1],
    'not even when both exceed the share of the disk',
  )
})

t.test('the namespace that uses the most space loses its volumes first, and none exceeds its quota', async (t) => {
  const shop = { namespace: 'shop' }
  t.same(
    evicted(
      viewOf([
        ['a.1', 30],
        ['b.1', 40, shop],
        ['c.1', 40, shop],
      ]),
    ),
    [1],
  )
  t.same(
    evicted(
      viewOf(
        [
          ['a.1', 30],
          ['b.1', 20, shop],
          ['c.1', 20, shop],
        ],
        25,
      ),
    ),
    [1],
  )
  t.same(
    evicted(
      viewOf([
        ['a.1', 30],
        ['b.1', 101],
      ]),
    ),
    [1],
    'a volume that is too large by itself is deleted without displacing others',
  )
})

t.test('a volume to which its slot may return is never deleted early', async (t) => {
  t.same(
    evicted(
      viewOf([
        ['db.1', 900, { expiresAtMs: undefined as never }],
        ['db.1', 1],
        ['db.1', 1],
      ]),
    ),
    [],
  )
})

t.test('what remains is always within the bounds', async (t) => {
  const random = seededRandom(1)
  const draw = (most: number) => Math.floor(random() * most)
  const beyond = Array.from({ length: 300 }, (_, seed) => {
    const rows = Array.from(
      { length: draw(20) },
      () => [`s${draw(4)}.1`, draw(60), draw(2) ? { namespace: 'shop' } : {}] as const,
    )
    const gone = evicted(viewOf(rows, 50))
    const left = rows.filter((_, at) => !gone.includes(at))
    const sum = (some: typeof rows) => some.reduce((bytes, [, sizeBytes]) => bytes + sizeBytes, 0)
    const isWithin = sum(left) <= diskBytes / 10 && sum(left.filter(([, , more]) => 'namespace' in more)) <= 50
    return isWithin && left.every(([slot]) => left.filter((row) => row[0] === slot).length <= 2) ? [] : seed
  })
  t.same(beyond.flat(), [])
})

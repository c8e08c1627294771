/**
 * Tests the in-memory log storage that the Raft core reads from. `entriesOf(terms, firstIndex)` builds entries, and
 * `snapshotAt(index, term, conf)` a snapshot.
 */
import t from 'tap'
import { MemoryStorage } from '../../../../lib/raft/core/index.js'
import { conf, entriesOf, snapshotAt } from './harness.js'

/** A snapshot up to index 3, followed by entries 4 and 5. Each term equals its index. */
function storage(): MemoryStorage {
  return new MemoryStorage({ snapshot: snapshotAt(3, 3, conf([1])), entries: entriesOf([4, 5], 4) })
}

function terms(from: MemoryStorage): number[] {
  return from.entries(from.firstIndex(), from.lastIndex() + 1, Number.POSITIVE_INFINITY).map(({ term }) => term)
}

t.test('an index outside the stored range is refused as compacted or unavailable', (t) => {
  const retained = storage()
  t.throws(() => retained.term(2), { code: 'ERR_COMPACTED' })
  t.equal(retained.term(3), 3)
  t.equal(retained.term(5), 5)
  t.throws(() => retained.term(6), { code: 'ERR_UNAVAILABLE' })
  t.throws(() => retained.entries(3, 5, 100), { code: 'ERR_COMPACTED' })
  t.throws(() => retained.entries(4, 7, 100), { code: 'ERR_UNAVAILABLE' })
  t.equal(retained.entries(4, 6, 0).length, 1, 'at least one entry')
  t.end()
})

t.test('appending replaces what overlaps and leaves out what is compacted', (t) => {
  const rows: [from: number, add: number[], terms: number[]][] = [
    [1, [1, 2], [4, 5]],
    [2, [2, 3], [4, 5]],
    [3, [3, 4, 6], [4, 6]],
    [4, [4, 6, 6], [4, 6, 6]],
    [5, [6], [4, 6]],
    [6, [5], [4, 5, 5]],
  ]
  for (const [from, add, expected] of rows) {
    const retained = storage()
    retained.append(entriesOf(add, from))
    t.same(terms(retained), expected, `[${add}] at ${from}`)
  }
  t.throws(() => storage().append(entriesOf([6], 8)), { name: 'SkeinBug' }, 'a gap is a bug')
  t.end()
})

t.test('the commit index of the hard state never falls', (t) => {
  const retained = storage()
  retained.setHardState({ term: 5, vote: 1, commit: 5 })
  retained.setHardState({ term: 6, vote: 0, commit: 4 })
  t.same(retained.initialState().hardState, { term: 6, vote: 0, commit: 5 })
  t.end()
})

t.test('a received snapshot replaces the log, unless it is old', (t) => {
  const retained = storage()
  retained.applySnapshot(snapshotAt(10, 7, conf([1, 2])))
  t.match({ first: retained.firstIndex(), last: retained.lastIndex(), term: retained.term(10) }, { first: 11, last: 10, term: 7 })
  t.same(retained.initialState().confState.voters, [1, 2])
  t.throws(() => retained.applySnapshot(snapshotAt(10, 7, conf([1]))), { code: 'ERR_SNAP_OUT_OF_DATE' })
  t.end()
})

t.test('compaction keeps later entries, and never passes the snapshot', (t) => {
  const retained = storage()
  t.throws(() => retained.compact(4), { name: 'SkeinBug' }, 'no snapshot has entry 4')
  retained.setSnapshot(snapshotAt(5, 5, conf([1, 2])))
  t.same(terms(retained), [4, 5], 'taking a snapshot drops nothing')
  retained.compact(4)
  t.same(terms(retained), [5])
  t.equal(retained.term(4), 4)
  t.throws(() => retained.compact(4), { code: 'ERR_COMPACTED' })
  t.throws(() => retained.compact(6), { code: 'ERR_UNAVAILABLE' })
  t.throws(() => retained.setSnapshot(snapshotAt(4, 4, conf([1]))), { code: 'ERR_SNAP_OUT_OF_DATE' })
  t.throws(() => retained.setSnapshot(snapshotAt(9, 4, conf([1]))), { code: 'ERR_UNAVAILABLE' })
  t.equal(retained.snapshot().index, 5)
  t.end()
})

/**
 * Tests the consistency checks of Raft's write-ahead log: `WalReplay` rebuilds the log from its records, and `WalHead` checks
 * each batch before it is written. A mark records a snapshot that was `taken` locally or `installed` from the leader.
 */
import t from 'tap'
import type { Entry } from '../../../../lib/raft/core/state.js'
import type { SnapshotMark, WalBatch } from '../../../../lib/raft/wal/batch.js'
import { ReplayError, WalHead, WalReplay } from '../../../../lib/raft/wal/replay.js'

const conf = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }

function entryRange(from: number, to: number, term = 1): Entry[] {
  return Array.from({ length: to - from + 1 }, (_, at) => {
    return { type: 'EntryNormal', term, index: from + at, data: new Uint8Array(0) }
  })
}

function mark(kind: SnapshotMark['kind'], index: number): SnapshotMark {
  return { kind, index, term: 1, confState: conf }
}

function contentsOf(...batches: readonly WalBatch[]) {
  const replay = new WalReplay()
  for (const batch of batches) replay.apply(batch)
  return replay.contents()
}

t.test('intact but inconsistent records are refused with an explanation', (t) => {
  const rows: readonly [string, readonly WalBatch[], RegExp][] = [
    [
      'a commit index beyond the last entry',
      [{ entries: entryRange(1, 3), hardState: { term: 1, vote: 0, commit: 5 } }],
      /entries 4 to 5 were committed and are missing/,
    ],
    [
      'a gap after the snapshot',
      [{ snapshot: mark('taken', 4), entries: entryRange(7, 9), hardState: { term: 1, vote: 0, commit: 4 } }],
      /entries 5 to 6 are missing/,
    ],
    [
      'a log without a snapshot that does not start at 1',
      [{ entries: entryRange(3, 4), hardState: { term: 1, vote: 0, commit: 0 } }],
      /entries 1 to 2 are missing/,
    ],
    [
      'a snapshot of what was never committed',
      [{ entries: entryRange(1, 6) }, { snapshot: mark('taken', 5), hardState: { term: 1, vote: 0, commit: 3 } }],
      /the snapshot at 5 is ahead of the commit index 3/,
    ],
  ]
  for (const [name, batches, message] of rows) {
    t.throws(() => contentsOf(...batches), message, name)
    t.throws(() => contentsOf(...batches), ReplayError, name)
  }
  t.end()
})

t.test('an installed snapshot discards the log, and a taken one keeps the later entries', (t) => {
  const hardState = { term: 1, vote: 0, commit: 5 }
  const indexes = (kind: SnapshotMark['kind']) =>
    contentsOf({ entries: entryRange(1, 8), hardState }, { snapshot: mark(kind, 5) }).entries.map(({ index }) => index)
  t.same(indexes('taken'), [6, 7, 8])
  t.same(indexes('installed'), [])
  t.end()
})

t.test('an invalid batch is a bug and is not written', (t) => {
  // Each row has a batch and the invariant that it breaks, in a log with entries 1 to 5, term 2 and commit index 3.
  const rows: readonly [WalBatch, RegExp][] = [
    [{ entries: entryRange(7, 8) }, /follow the log without a gap/],
    [{ hardState: { term: 1, vote: 0, commit: 3 } }, /terms never fall/],
    [{ hardState: { term: 2, vote: 1, commit: 6 } }, /what is committed is in the log/],
    [{ snapshot: mark('taken', 9) }, /taken of entries in the log/],
    [{ snapshot: mark('taken', 5) }, /never behind the snapshot/],
  ]
  for (const [batch, message] of rows) {
    const head = new WalHead()
    head.advance({ entries: entryRange(1, 5), hardState: { term: 2, vote: 1, commit: 3 } })
    t.throws(() => head.advance(batch), { name: 'SkeinBug', message })
  }
  t.end()
})

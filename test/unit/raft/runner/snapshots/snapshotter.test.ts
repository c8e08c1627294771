/**
 * Tests when `Snapshotter` takes a snapshot of a Raft state machine, and how it handles failures. After saving a file, it calls
 * `mark` to record the snapshot in the log. The log responds through `marked`, with `counts` (accepted) or `stale` (superseded).
 *
 * A snapshot is due every `everyEntries` entries, less up to 25% of jitter. To shorten the replay at the next start, one is taken
 * after only `earlyEntries` if 2 s have passed since the last. Such early snapshots may use at most 2% of the time, unless writes
 * have paused for 10 s.
 */
import t from 'tap'
import { type Random, seededRandom } from '../../../../../lib/base/random.js'
import { ManualClock } from '../../../../../lib/lab/testing/manual-clock.js'
import { MemoryStorage } from '../../../../../lib/raft/core/index.js'
import type { Applier } from '../../../../../lib/raft/runner/requests/applier.js'
import { Snapshotter, type SnapshotterParts } from '../../../../../lib/raft/runner/snapshots/snapshotter.js'
import type { RaftDisk, SnapshotMeta } from '../../../../../lib/raft/wal/index.js'

const conf = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }

/** Default dependencies and options for a snapshotter. */
const defaultParts = (storage: MemoryStorage, applier: object, disk: object) => ({
  disk: disk as RaftDisk,
  storage,
  machine: { snapshot: () => [] } as unknown as SnapshotterParts['machine'],
  applier: applier as Applier,
  clock: new ManualClock(),
  earlyEntries: 1e9,
  everyBytes: 2 ** 40,
  trailingEntries: 0,
  sendingIndex: () => undefined,
  wake() {},
  warn() {},
  failed: (error: unknown) => t.fail(String(error)),
})

/** Applies one entry every `entryMs`, idles for `idleMs`, and returns the index of each snapshot. Saving one takes `saveMs`. */
async function snapshotsOf(
  entries: number,
  {
    entryMs = 0,
    saveMs = 0,
    idleMs = 0,
    ...o
  }: { everyEntries: number; earlyEntries?: number; random: Random; entryMs?: number; saveMs?: number; idleMs?: number },
): Promise<number[]> {
  const clock = new ManualClock()
  const begun: number[] = []
  const applier = { appliedIndex: 0, appliedBytes: 0, canSnapshot: true, conf }
  const storage = new MemoryStorage()
  const saveSnapshot = async () => {
    clock.advance(saveMs)
    return 100
  }
  const disk = { saveSnapshot, release: async () => undefined }
  let marked = Promise.resolve()
  const snapshotter: Snapshotter = new Snapshotter({
    ...defaultParts(storage, applier, disk),
    clock,
    mark: (meta: SnapshotMeta) => {
      begun.push(meta.index)
      marked = Promise.resolve().then(() => snapshotter.marked(meta, 'counts'))
    },
    ...o,
  })
  for (let index = 1; index <= entries; index++) {
    storage.append([{ index, term: 1, type: 'EntryNormal', data: new Uint8Array(10) }])
    applier.appliedIndex = index
    clock.advance(entryMs)
    snapshotter.startIfDue()
    await new Promise(setImmediate) // the file is written and the log refers to it
    await marked
  }
  clock.advance(idleMs)
  snapshotter.startIfDue()
  await new Promise(setImmediate)
  return begun
}

t.test('a slowly growing log is snapshotted early, and a fast one only at the regular interval', async (t) => {
  // A random value of 1 turns the jitter off.
  const o = { everyEntries: 100, earlyEntries: 10, random: () => 1 }
  t.same(await snapshotsOf(35, { ...o, entryMs: 1_000 }), [10, 20, 30])
  t.same(await snapshotsOf(100, { ...o, entryMs: 1_000, saveMs: 1_000 }), [10, 59], 'less often on a slow machine')
  t.same(await snapshotsOf(30, { ...o, entryMs: 1_000, saveMs: 1_000, idleMs: 10_000 }), [10, 30], 'unless writes pause')
  t.same(await snapshotsOf(100, { ...o, entryMs: 50 }), [40, 80])
  t.same(await snapshotsOf(200, { ...o, entryMs: 1 }), [100, 200])
})

t.test('peers that apply the same entries do not all take their snapshots at the same one', async (t) => {
  const everyEntries = 100
  const all = await Promise.all([1, 2, 3].map((seed) => snapshotsOf(1000, { everyEntries, random: seededRandom(seed) })))
  for (const begun of all) {
    const waits = begun.map((index, at) => index - (begun[at - 1] ?? 0))
    t.ok(waits.length >= 10, 'never less often than asked')
    t.ok(
      waits.every((wait) => wait >= 75 && wait <= everyEntries),
      `waits are from three quarters of it on: ${waits}`,
    )
  }
  const [first = [], ...others] = all
  for (const other of others) t.not(String(other), String(first))
})

t.test(
  'how long a snapshot took is from the captured state to the durable file; one that failed is not among them',
  async (t) => {
    const clock = new ManualClock()
    const outcomes = ['durable', 'failed', 'durable']
    const storage = new MemoryStorage()
    const applier = { appliedIndex: 0, appliedBytes: 0, canSnapshot: true, conf }
    const saveSnapshot = async (): Promise<number> => {
      clock.advance(1_500 * (4 - outcomes.length))
      if (outcomes.shift() === 'failed') throw new Error('no space')
      return 100
    }
    const snapshotter: Snapshotter = new Snapshotter({
      earlyEntries: 1e9,
      disk: { saveSnapshot, release: async () => undefined } as unknown as RaftDisk,
      storage,
      machine: { snapshot: () => [] } as unknown as SnapshotterParts['machine'],
      applier: applier as unknown as Applier,
      clock,
      random: seededRandom(1),
      everyEntries: 1_000,
      everyBytes: 2 ** 40,
      trailingEntries: 0,
      sendingIndex: () => undefined,
      wake() {},
      warn() {},
      mark: (meta: SnapshotMeta) => snapshotter.marked(meta, 'counts'),
      failed: (error) => t.fail(String(error)),
    })
    for (let index = 1; index <= 3; index++) {
      storage.append([{ index, term: 1, type: 'EntryNormal', data: new Uint8Array(10) }])
      applier.appliedIndex = index
      const pending = snapshotter.request()
      snapshotter.startIfDue()
      await pending.catch((error: unknown) => t.match(error, { message: 'no space' }))
    }
    t.strictSame(snapshotter.seconds.summary, { count: 2, sum: 1.5 + 4.5, max: 4.5 })
  },
)

t.test('a failing snapshot does not stop the peer', async (t) => {
  const storage = new MemoryStorage()
  const snapshotter = new Snapshotter({
    earlyEntries: 1e9,
    disk: {} as RaftDisk,
    storage,
    machine: {
      snapshot: () => {
        throw new RangeError('Invalid string length')
      },
    } as unknown as SnapshotterParts['machine'],
    applier: { appliedIndex: 1, appliedBytes: 10, canSnapshot: true, conf } as unknown as Applier,
    clock: new ManualClock(),
    random: seededRandom(1),
    everyEntries: 1_000,
    everyBytes: 2 ** 40,
    trailingEntries: 0,
    sendingIndex: () => undefined,
    wake() {},
    warn() {},
    mark: () => t.fail('nothing was saved'),
    failed: (error) => t.fail(String(error)),
  })
  storage.append([{ index: 1, term: 1, type: 'EntryNormal', data: new Uint8Array(10) }])
  const pending = snapshotter.request()
  snapshotter.startIfDue()
  await t.rejects(pending, { message: 'Invalid string length' })
  t.equal(snapshotter.failures, 1)
  snapshotter.startIfDue()
  t.equal(snapshotter.failures, 1, 'it is not retried at once')
})

t.test('a snapshot requested during an install waits until the log has the installed one', async (t) => {
  const storage = new MemoryStorage()
  const applier = { appliedIndex: 50, appliedBytes: 0, canSnapshot: true, conf }
  const disk = { snapshotIndex: 50, saveSnapshot: async () => 100, release: async () => undefined }
  const snapshotter: Snapshotter = new Snapshotter({
    ...defaultParts(storage, applier, disk),
    random: seededRandom(1),
    everyEntries: 100,
    mark: (meta) => snapshotter.marked(meta, 'stale'), // the log reports a snapshot that is not newer as stale
  })
  const index = snapshotter.request()
  snapshotter.startIfDue()
  storage.applySnapshot({ index: 50, term: 1, confState: conf, data: new Uint8Array() })
  snapshotter.startIfDue()
  t.equal(await index, 50)
})

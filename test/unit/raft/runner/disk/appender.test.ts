/**
 * Tests `Appender`, which writes the Raft core's entries and votes to disk in batches, and releases their responses only once
 * they are durable. `push` queues a write, `kick` starts writing, and `mark` records a locally taken snapshot in the log.
 * `FaultyDisk` is an in-memory file system that can inject errors.
 */
import t, { type Test } from 'tap'
import { ManualClock } from '../../../../../lib/lab/testing/manual-clock.js'
import {
  APPEND_THREAD,
  type Entry,
  MemoryStorage,
  type Message,
  type MessageFields,
  makeMessage,
} from '../../../../../lib/raft/core/index.js'
import { Appender } from '../../../../../lib/raft/runner/disk/appender.js'
import { RaftDisk } from '../../../../../lib/raft/wal/index.js'
import { FaultyDisk, systemError } from '../../wal/faulty-disk.js'
import { voters } from '../cluster.js'

const open = (files: FaultyDisk) => RaftDisk.open({ dir: '/data', clusterId: 'c1u2s3t4e5r6', nodeId: 1, files })

function entry(index: number, term = 1): Entry {
  return { type: 'EntryNormal', term, index, data: Buffer.from(`entry ${index}`) }
}

/**
 * Builds a write request whose response carries `name` as its index. Term 0 leaves the stored term and vote unchanged. The
 * default response is a vote, because append acknowledgements would supersede one another.
 */
function write(name: number, term: number, fields: MessageFields = {}, type: Message['type'] = 'MsgVoteResp'): Message {
  const response = makeMessage(type, 1, 2, 1, { index: name })
  return makeMessage('MsgStorageAppend', 1, APPEND_THREAD, term, { ...fields, responses: [response] })
}

async function setUp(t: Test) {
  const files = new FaultyDisk()
  const { disk } = await open(files)
  const storage = new MemoryStorage()
  // Returned as `log`: the names of the writes whose responses were released, and the restores, marks and failures, in order.
  const events: string[] = []
  const cycle = { next: Promise.withResolvers<void>() }
  const restoring = { gate: { promise: Promise.resolve() } }
  const appender = new Appender(disk, storage, { term: 0, vote: 0, commit: 0 }, new ManualClock(), {
    respond: (responses) => events.push(...responses.map(({ index }) => `${index}`)),
    restore: async ({ index }) => {
      await restoring.gate.promise
      events.push(`restore ${index}`)
    },
    marked: ({ index }, outcome) => void events.push(`mark ${index} ${outcome}`),
    runCycle: () => cycle.next.resolve(),
    wake: () => cycle.next.resolve(),
    failed: (error) => {
      events.push(`failed ${(error as { code?: string }).code}`)
      cycle.next.resolve()
    },
  })
  t.teardown(() => appender.stop().catch(() => undefined)) // a failed disk was the point of the test
  // Waits until the appender next wakes its runner, as it does after a batch or a failure.
  const done = async () => {
    await cycle.next.promise
    cycle.next = Promise.withResolvers<void>()
  }
  return { files, disk, storage, appender, log: events, done, restoring }
}

t.test('writes that queue during a disk write are batched into the next, in order', async (t) => {
  const { disk, storage, appender, log, done } = await setUp(t)
  appender.push(write(1, 1, { vote: 1, entries: [entry(1)] }))
  appender.kick()
  t.strictSame([log, storage.lastIndex()], [[], 0], 'nothing is promised or seen before the sync')
  for (const name of [2, 3, 4]) appender.push(write(name, 0, { entries: [entry(name)] }))
  await done()
  while (log.length < 4) await done()
  t.strictSame(log, ['1', '2', '3', '4'])
  t.equal(storage.lastIndex(), 4)
  t.equal(disk.metrics.appends, 2)
})

t.test('a commit index alone is written only with the next batch or at shutdown', async (t) => {
  const { files, disk, storage, appender, log, done } = await setUp(t)
  appender.push(write(1, 1, { vote: 1, entries: [entry(1), entry(2)] }))
  appender.kick()
  await done()
  appender.push(write(2, 1, { vote: 1, commit: 1 }))
  appender.kick()
  t.strictSame(log, ['1', '2'], 'answered at once')
  t.equal(disk.metrics.appends, 1)
  t.equal(storage.initialState().hardState?.commit, 1)
  await done()
  appender.push(write(3, 0, { entries: [entry(3)] }))
  appender.kick()
  await done()
  t.equal((await open(files)).contents.hardState?.commit, 1)
  appender.push(write(4, 1, { vote: 1, commit: 3 }))
  appender.kick()
  await done()
  await appender.stop()
  t.equal((await open(files)).contents.hardState?.commit, 3)
})

t.test('a commit index without responses needs no job, but never overtakes entries or a vote', async (t) => {
  const { files, storage, appender, done } = await setUp(t)
  const commit = (term: number, index: number) =>
    appender.push(makeMessage('MsgStorageAppend', 1, APPEND_THREAD, term, { vote: 1, commit: index }))
  appender.push(write(1, 1, { vote: 1, entries: [entry(1)] }))
  appender.kick()
  await done()
  commit(1, 1)
  t.same([appender.queued, storage.initialState().hardState?.commit], [0, 1])
  appender.push(write(2, 0, { entries: [entry(2)] }))
  appender.kick()
  commit(1, 2)
  t.same([appender.queued, storage.initialState().hardState?.commit], [1, 1], 'entry 2 is not durable yet')
  await done()
  await new Promise((resolve) => setImmediate(resolve))
  t.equal((await open(files)).contents.hardState?.commit, 1)
  commit(2, 2)
  t.equal(appender.queued, 1, 'a new term is written')
})

t.test('a vote is written before it is given', async (t) => {
  const { files, appender, log, done } = await setUp(t)
  appender.push(write(1, 5, { vote: 3 }))
  appender.kick()
  t.strictSame(log, [])
  await done()
  t.strictSame(log, ['1'])
  t.strictSame((await open(files)).contents.hardState, { term: 5, vote: 3, commit: 0 })
})

t.test('an installed snapshot comes before its entries, and what queued behind it waits for the state machine', async (t) => {
  const { files, disk, storage, appender, log, done } = await setUp(t)
  const meta = { index: 9, term: 2, confState: voters(1, 2) }
  await disk.saveSnapshot(meta, [Buffer.from('state')])
  const snapshot = { ...meta, data: new Uint8Array(0) }
  appender.push(write(1, 2, { entries: [entry(1)] }))
  appender.push(write(2, 2, { commit: 9, snapshot, entries: [entry(10, 2)] }))
  appender.push(write(3, 2, { commit: 9, entries: [entry(11, 2)] }, 'MsgStorageAppendResp'))
  appender.mark({ ...meta, index: 8 })
  while (!log.includes('mark 8 stale')) await done()
  t.strictSame(log, ['1', 'restore 9', '2', '3', 'mark 8 stale'])
  t.strictSame([storage.firstIndex(), storage.lastIndex()], [10, 11])
  const { contents } = await open(files)
  t.match(contents, { snapshot: { index: 9 }, hardState: { term: 2, commit: 9 } })
  t.strictSame(
    contents.entries.map(({ index }) => index),
    [10, 11],
  )
})

t.test('after a failed sync nothing more is answered', async (t) => {
  const { files, appender, log, done } = await setUp(t)
  files.fault = ({ method }) => (method === 'sync' ? systemError('EIO', 'fdatasync') : undefined)
  appender.push(write(1, 1, { entries: [entry(1)] }))
  appender.kick()
  await done()
  files.fault = () => undefined
  appender.push(write(2, 1, { entries: [entry(2)] }))
  appender.kick()
  await appender.stop()
  t.strictSame(log, ['failed ERR_SKEIN_STORAGE'])
})

t.test('during a slow restore, writes continue and votes are sent, but other responses wait', async (t) => {
  const { files, disk, storage, appender, log, restoring } = await setUp(t)
  const restored = Promise.withResolvers<void>()
  restoring.gate = restored
  const snapshot = { index: 9, term: 1, confState: voters(1, 2), data: new Uint8Array() }
  await disk.saveSnapshot(snapshot, [Buffer.from('state')])
  appender.push(write(1, 1, { vote: 2, commit: 9, snapshot }))
  appender.kick()
  const until = async (holds: () => boolean): Promise<void> => {
    while (!holds()) await new Promise((resolve) => setImmediate(resolve))
  }
  await until(() => disk.snapshotIndex === 9)
  // The dead leader's last entry is queued before the vote for its successor.
  appender.push(write(2, 1, { vote: 2, commit: 9, entries: [entry(10)] }, 'MsgStorageAppendResp'))
  appender.mark({ index: 8, term: 1, confState: voters(1, 2) })
  appender.push(write(3, 3, { vote: 3, commit: 9 }))
  appender.push(write(4, 3, { vote: 3, entries: [entry(10, 3)] }, 'MsgStorageAppendResp'))
  appender.kick()
  await until(() => log.length > 0)
  t.strictSame(log, ['3'])
  t.match((await open(files.copy())).contents.hardState, { term: 3, vote: 3 }, 'and it is durable')
  restored.resolve()
  await until(() => log.length === 6)
  t.strictSame(log, ['3', 'restore 9', '1', '2', '4', 'mark 8 stale'])
  t.match(storage.initialState().hardState, { term: 3, vote: 3 })
  t.match(storage.entries(10, 11, 1e6), [{ term: 3 }])
})

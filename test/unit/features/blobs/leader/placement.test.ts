/**
 * Tests how the leader replicates and garbage-collects blobs (image layers and uploaded files), and what `skein doctor` reports
 * about them. A "holder" is a node that has a replica, and a "taker" is a candidate for a new one. An ephemeral node has no data
 * directory.
 */
import t from 'tap'
import { compareStore, planBlobs, reportBlobs } from '../../../../../lib/features/blobs/leader/placement.js'
import { findCopies, findFailedCopies } from '../../../../../lib/features/problems/doctor/copies.js'
import type { StoredBlob } from '../../../../../lib/model/data/blob.js'
import type { Node } from '../../../../../lib/model/nodes/node.js'
import type { VolumeTransfer } from '../../../../../lib/protocol/contract/data/transfers.js'
import { StoreDraft } from '../../../../../lib/protocol/store/draft.js'
import { blobOps } from '../../../../../lib/protocol/store/resources/blob/ops.js'
import { blobKey } from '../../../../../lib/protocol/store/resources/blob/rows.js'
import { Tables } from '../../../../../lib/protocol/store/tables.js'

const down = { state: 'down' } as const
const ephemeral = { isEphemeral: true }

/** Blobs are named by their digest, and are needed by a pushed tag unless they begin with `loose`. */
function tablesOf(nodes: Readonly<Record<string, Partial<Node>>>, blobs: Readonly<Record<string, Partial<StoredBlob>>>): Tables {
  const tables = new Tables()
  for (const [id, node] of Object.entries(nodes))
    tables.write({ kind: 'node', key: id, record: { id, name: id, state: 'ready', address: '', labels: {}, ...node } as Node })
  for (const [digest, blob] of Object.entries(blobs)) {
    const key = blobKey(undefined, digest)
    const plain = { id: digest, digest, file: digest, sizeBytes: 1, sealed: new Uint8Array(), reservedUntilMs: 0, holders: [] }
    tables.write({ kind: 'blob', key, record: { ...plain, ...blob } })
    if (!digest.startsWith('loose'))
      tables.write({ kind: 'imageTag', key, record: { name: digest, digest, updatedAtMs: 0, isBuilt: false } })
  }
  return tables
}

t.test('a blob gets two replicas, on nodes with data directories if there are two', async (t) => {
  // Each row has a title, the nodes, the holders, the expected takers, and the holders expected to be dropped.
  const cases: readonly [string, Record<string, Partial<Node>>, string[], string[], string[]][] = [
    ['a lone node', { a: {} }, ['a'], [], []],
    ['directories first', { a: {}, b: ephemeral, c: {} }, ['a'], ['c', 'b'], []],
    ['a copy without a directory is replaced', { a: {}, b: ephemeral, c: {} }, ['a', 'b'], ['c'], []],
    ['a silent holder still counts', { a: {}, b: { state: 'degraded' }, c: {} }, ['a', 'b'], [], []],
    ['a lost holder is replaced, and stays on record until then', { a: {}, b: down, c: {} }, ['a', 'b'], ['c'], []],
    ['then it is dropped', { a: {}, b: down, c: {} }, ['a', 'b', 'c'], [], ['b']],
    ['a removed holder is dropped', { a: {} }, ['a', 'b'], [], ['b']],
  ]
  for (const [name, nodes, holders, takers, dropped] of cases) {
    const { wanting, ops } = planBlobs(tablesOf(nodes, { x: { holders } }), 1)
    const found = [wanting.flatMap((each) => each.takers.map(({ id }) => id)), ops.map((op) => op.op === 'blob.hold' && op.node)]
    t.strictSame(found, [takers, dropped], name)
  }
})

t.test('garbage collection keeps needed blobs, blobs being uploaded, and the layers of both', async (t) => {
  const image = (layer: string) => ({ image: { platform: 'linux/amd64', layers: [layer] } })
  const tables = tablesOf(
    {},
    { x: image('loose1'), loose1: {}, loose2: { reservedUntilMs: 9, ...image('loose3') }, loose3: {}, loose4: {} },
  )
  // The second argument is the current time. An upload has reserved `loose2` until 9.
  t.match(planBlobs(tables, 5), { ops: [{ op: 'blobs.collect' }], dueAtMs: 9 })
  blobOps['blobs.collect'].apply(new StoreDraft(tables, 1, { atMs: 5, by: 'leader' }), {})
  t.strictSame(
    Array.from(tables.blobs(), ({ digest }) => digest),
    ['loose1', 'loose2', 'loose3', 'x'],
  )
  t.strictSame(planBlobs(tables, 5).ops, [])
})

t.test('a blob store is corrected, but nothing is collected while a restore lacks a needed blob', async (t) => {
  const blobs = { gone: { holders: ['a'] }, late: { holders: ['a'] }, found: {}, loose: { file: undefined, uploadAt: 'a' } }
  // The files of node a: `listed` are on its disk, `before` were on record before it was asked, and `busy` are still being
  // written.
  const blobStore = {
    listed: new Set(['found', 'loose.part', 'finishing', 'stray']),
    before: new Set(['gone']),
    busy: new Set(['finishing']),
  }
  const { ops, garbage } = compareStore(tablesOf({ a: {} }, blobs), 'a', blobStore)
  t.strictSame(
    ops.map((op) => op.op === 'blob.hold' && [op.digest, op.holds]),
    [
      ['found', true],
      ['gone', false],
    ],
  )
  t.strictSame(garbage, ['stray'])
  const restored = tablesOf({ a: {} }, { ...blobs, missing: { isRestored: true } })
  t.strictSame([compareStore(restored, 'a', blobStore).garbage, planBlobs(restored, 1).ops], [[], []])
})

t.test('doctor reports lost blobs, and those with one replica where two are possible', async (t) => {
  const describe = async (...args: Parameters<typeof tablesOf>) =>
    (await findCopies({ checkBlobs: async () => reportBlobs(tablesOf(...args)) }, {})).map(({ text }) => text)
  const blobs = { x: { holders: ['c'] }, y: { holders: ['a', 'c'] }, z: { holders: ['a', 'b'] }, loose: {} }
  t.strictSame(await describe({ a: {}, b: {}, c: down }, blobs), [
    'no node that is up holds image x',
    'only one node holds image y',
  ])
  const [, single] = await findCopies({ checkBlobs: async () => reportBlobs(tablesOf({ a: {}, b: {}, c: down }, blobs)) }, {})
  t.strictSame(single?.reasons, [{ code: 'single-replica', names: ['image y'], more: 0 }], '`server rm` waits on this code')
  t.strictSame(await describe({ a: {} }, { x: { holders: ['a'] } }), [])
  t.match(await describe({}, Object.fromEntries([...'abcdefg'].map((name) => [name, {}]))), [/image e and 2 more$/])
})

t.test('doctor reports failed scheduled snapshots', async (t) => {
  const failed = { volumes: ['rows'], phase: 'failed', reason: 'b: the disk is full', isScheduled: true }
  const items = [
    { ...failed, namespace: 'team' },
    { ...failed, phase: 'done' },
    { ...failed, isScheduled: undefined },
  ]
  const transfers = async () => ({ items: items as unknown as VolumeTransfer[], version: 1, stale: false })
  t.strictSame(
    (await findFailedCopies({ transfers }, {})).map(({ text }) => text),
    ['the last scheduled snapshot of team/rows has failed: b: the disk is full'],
  )
})

/**
 * Tests the limits on the number and total size of node records. At a limit, the store deletes ephemeral workers (those without a
 * data directory) that are down. `openHarness` opens a store whose commands commit at once, and `found` bootstraps the cluster.
 */
import t from 'tap'
import { nodesBytesMax, nodesMax } from '../../../../lib/model/nodes/node.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { snapshotChunks, tablesFromChunks } from '../../../../lib/protocol/store/snapshot.js'
import type { Tables } from '../../../../lib/protocol/store/tables.js'
import { clusterWrites, description, found, node, openHarness } from './harness.js'

const idOf = (at: number): string => `n${String(at).padStart(11, '0')}`

function create(at: number, labels: Readonly<Record<string, string>> = {}): Op {
  const id = idOf(at)
  return { op: 'node.create', id, name: id, role: 'worker', availability: 'active', labels, address: '', raftId: undefined }
}

t.test('the number of nodes is limited, and removing a node makes room', async (t) => {
  const { store, submit } = await openHarness()
  await submit(found)
  for (let from = 0; from < nodesMax; from += 5_000) await submit(...Array.from({ length: 5_000 }, (_, at) => create(from + at)))
  const rejected = { code: 'ERR_SKEIN_TOO_LARGE', message: /has 15000 nodes already.*remove/, detail: { limit: nodesMax } }
  await t.rejects(submit(create(nodesMax)), rejected)
  t.equal(store.view().node(idOf(nodesMax)), undefined)
  await submit({ op: 'node.remove', id: idOf(0) }, create(nodesMax))
  await t.rejects(submit(create(nodesMax + 1)), rejected)
})

t.test('down ephemeral workers are deleted to make room for a new node, oldest first', async (t) => {
  const { store, submit, clock } = await openHarness()
  await submit(found)
  const createEphemeral = (at: number): Op => ({ ...create(at), isEphemeral: true }) as Op
  for (let from = 0; from < nodesMax; from += 5_000)
    await submit(...Array.from({ length: 5_000 }, (_, at) => createEphemeral(from + at)))
  for (const at of [7, 3]) {
    clock.advance(1_000)
    await submit({ op: 'node.status', id: idOf(at), state: 'down', message: '' })
  }
  await submit(create(nodesMax))
  t.same(
    [7, 3].map((at) => store.view().node(idOf(at)) !== undefined),
    [false, true],
  )
  await submit(create(nodesMax + 1))
  await t.rejects(submit(create(nodesMax + 2)), { code: 'ERR_SKEIN_TOO_LARGE' }, 'the others are up')
})

t.test('the total size of node records is limited, but a record may always shrink', async (t) => {
  const { store, submit } = await openHarness()
  const many = (letter: string, count: number) =>
    Object.fromEntries(Array.from({ length: count }, (_, at) => [`${letter}${at}`, 'x'.repeat(4_000)]))
  await submit(found, ...node('aaaa00000000'))
  // The number of nodes with 16 such labels that fit within the limit.
  const full = Math.floor(nodesBytesMax / (16 * 4_012))
  for (let at = 0; at < full; at++) await submit(create(at, many('a', 16)))
  const rejected = { code: 'ERR_SKEIN_TOO_LARGE', message: /remove nodes/, detail: { what: 'all nodes together' } }
  await t.rejects(submit(create(full, many('a', 16))), rejected, 'a joining node is refused')
  await t.rejects(submit({ op: 'node.update', id: 'aaaa00000000', labels: many('b', 16) }), rejected, 'a label update is refused')

  const longDriverNames = Array.from({ length: 64 }, (_, at) => `${at}`.padStart(63, 'd'))
  const statusOp: Op = { op: 'node.status', id: 'aaaa00000000', state: 'ready', message: 'ready', description }
  const largeStatusOp: Op = { ...statusOp, description: { ...description, drivers: longDriverNames } }
  await submit(statusOp)
  for (let at = 0; at < 16; at++) await submit({ ...largeStatusOp, id: idOf(at) })
  await submit({ ...statusOp, state: 'degraded' }, largeStatusOp)
  const stored = store.view().node('aaaa00000000')
  t.match(
    stored,
    { state: 'ready', message: /no room/, description: { drivers: ['process'] } },
    'a status report is applied without its oversized description',
  )
  await submit(statusOp)
  t.match(store.view().node('aaaa00000000'), { message: 'ready' }, 'the previous description still fits')

  await submit({
    op: 'node.update',
    id: idOf(0),
    labels: Object.fromEntries(Object.keys(many('a', 16)).map((key) => [key, null])),
  })
  await submit(create(full, many('a', 15)))
})

t.test('deleting many nodes to make room writes the cluster record once', async (t) => {
  const harness = await openHarness()
  const { store, submit } = harness
  const ephemeralCreates = Array.from({ length: 100 }, (_, at) => ({ ...create(at), isEphemeral: true }) as Op)
  const certify = ephemeralCreates.map(
    (_, at): Op => ({ op: 'node.certify', id: idOf(at), key: `${at}`, root: 'r', notAfterMs: 2 ** 50 }),
  )
  await submit(found, ...ephemeralCreates, ...certify)
  const labels = Object.fromEntries(Array.from({ length: 15 }, (_, at) => [`${at}`, 'x'.repeat(1_000)]))
  let at = ephemeralCreates.length
  const tables = store.view() as Tables
  while (tables.nodesBytes < nodesBytesMax - 16 * 1024) await submit(create(at++, labels))
  await submit(...ephemeralCreates.map((_, at): Op => ({ op: 'node.status', id: idOf(at), state: 'down', message: '' })))
  const writes = clusterWrites(harness)
  await submit(create(at))
  const gone = store.view().cluster?.formerNodes.length ?? 0
  t.ok(gone > 1 && gone < ephemeralCreates.length, `${gone} gave way`)
  t.equal(writes(), 1)
})

t.test('the size of node records stays correct after refusals and a restore', async (t) => {
  const { store, submit } = await openHarness()
  await submit(found, ...node('aaaa00000000'), { op: 'node.update', id: 'aaaa00000000', labels: { zone: 'eu' } })
  await t.rejects(
    submit({ op: 'node.update', id: 'aaaa00000000', labels: { zone: 'us' } }, { op: 'kv.put', key: '', value: Buffer.of() }),
  )
  const tables = store.view() as Tables
  const other = await tablesFromChunks(
    (async function* () {
      yield* snapshotChunks(tables)
    })(),
  )
  t.ok(tables.nodesBytes > 0)
  t.equal(other.nodesBytes, tables.nodesBytes)
  t.equal(other.nodeCount(), 1)
  await submit({ op: 'node.remove', id: 'aaaa00000000' })
  t.equal(tables.nodesBytes, 0)
})

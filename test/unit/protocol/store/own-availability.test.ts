/**
 * Tests who may change a node's availability (active, pause or drain). `isOwnAvailability` records that the node set it, rather
 * than an operator. `openHarness` opens a store whose commands commit at once, and `found` bootstraps the cluster.
 */
import t from 'tap'
import type { Availability } from '../../../../lib/model/nodes/node.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { packRow, unpackRow } from '../../../../lib/protocol/store/row-codec.js'
import { found, node, openHarness } from './harness.js'

const id = 'node00000001'

async function setUp() {
  const { store, submit } = await openHarness()
  await submit(found, ...node(id))
  const setAvailability = async (by: string, availability: Availability): Promise<string | undefined> => {
    await store.submit([{ op: 'node.update', id, availability }], { by })
    return store.view().node(id)?.availability
  }
  return {
    store,
    own: (availability: Availability) => setAvailability(id, availability),
    operator: (availability: Availability) => setAvailability('client', availability),
  }
}

const rejected = { code: 'ERR_SKEIN_FORBIDDEN', message: /operator’s word.*manager/, detail: { role: 'worker' } }

t.test('a node can undo its own drain or pause, but not an operator’s', async (t) => {
  const { own, operator } = await setUp()
  for (const availability of ['drain', 'pause', 'drain', 'active', 'active'] as const)
    t.equal(await own(availability), availability)
  await operator('drain')
  for (const availability of ['active', 'pause'] as const) await t.rejects(own(availability), rejected, availability)
  t.equal(await own('drain'), 'drain', 'repeating the operator’s setting does not make it the node’s own')
  await t.rejects(own('active'), rejected)
  t.equal(await operator('active'), 'active')
})

t.test('a node that chose to join paused can activate itself', async (t) => {
  const { store, submit } = await openHarness()
  const [create] = node('joined000001') as [Extract<Op, { op: 'node.create' }>]
  await submit(found, { ...create, availability: 'pause', isOwnAvailability: true })
  await store.submit([{ op: 'node.update', id: 'joined000001', availability: 'active' }], { by: 'joined000001' })
  t.equal(store.view().node('joined000001')?.availability, 'active')
})

t.test('an operator’s setting wins, whether it comes before or after the node’s own', async (t) => {
  const { own, operator } = await setUp()
  await operator('pause')
  t.equal(await own('drain'), 'drain', 'the node may restrict itself further')
  await t.rejects(own('active'), rejected)
  await operator('active')
  await own('drain')
  await operator('drain')
  await t.rejects(own('active'), rejected, 'an operator set the same availability')
})

t.test('isOwnAvailability survives other changes and encoding, and is absent in older records', async (t) => {
  const { store, own } = await setUp()
  await own('drain')
  await store.submit([{ op: 'node.update', id, labels: { zone: 'eu' } }], { by: 'client' })
  const record = store.view().node(id)
  const [kind, key, fields] = packRow({ kind: 'node', key: id, record }) as [number, string, unknown[]]
  t.same(unpackRow([kind, key, fields], 'row').record, record)
  t.match(unpackRow([kind, key, fields.slice(0, -1)], 'row').record, { availability: 'drain', isOwnAvailability: undefined })
  t.equal(await own('active'), 'active')
})

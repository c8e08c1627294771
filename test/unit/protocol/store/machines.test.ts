/**
 * Tests how the store keeps users' replicated state machines. Each has a checkpoint (a snapshot) and a tail of later commands. A
 * new checkpoint is written in pieces, and `machine.switch` makes it current. `openHarness` opens a store whose commands commit
 * at once, and `found` bootstraps the cluster.
 */
import t from 'tap'
import { type MachineRecord, machinesMax, tailBytesMax } from '../../../../lib/model/apps/machine.js'
import { brokenInvariants } from '../../../../lib/protocol/store/invariants.js'
import type { MachineOp } from '../../../../lib/protocol/store/resources/machine/ops.js'
import { fullTailRejection } from '../../../../lib/protocol/store/resources/machine/ops.js'
import type { Tables } from '../../../../lib/protocol/store/tables.js'
import { found, openHarness } from './harness.js'

const [name, data] = ['m', Uint8Array.of(1)]
const append: MachineOp = { op: 'machine.append', name, data }
/** Piece `number` of the checkpoint with this id, which includes the commands up to the log index `index`. */
const piece = (checkpoint: string, index: number, number: number): MachineOp => ({
  op: 'machine.piece',
  name,
  checkpoint,
  index,
  number,
  data,
})
const switchTo = (checkpoint: string, pieces: number): MachineOp => ({ op: 'machine.switch', name, checkpoint, pieces })

/** The machine has commands at the indexes 3 to 42. */
async function open() {
  const { store, submit } = await openHarness()
  await submit(found, { op: 'cluster.level', level: 4 })
  await submit({ op: 'machine.open', name })
  for (let count = 0; count < 40; count++) await submit(append)
  const tables = store.view() as Tables
  return { submit, tables, record: () => tables.machines.get(name) as MachineRecord }
}

t.test('a checkpoint drops exactly the commands that it includes', async (t) => {
  for (const index of [2, 3, 34, 35, 42]) {
    const { submit, tables, record } = await open()
    await submit(piece('a', index, 0), switchTo('a', 1))
    const next = await submit(append)
    const expected = [...Array.from({ length: 42 - index }, (_, at) => index + 1 + at), next]
    t.same(
      [...tables.machines.commandsAfter(record(), 0)].map((each) => each.index),
      expected,
    )
    // Each command counts as its one byte plus 64 bytes of overhead.
    t.match(record(), { tailCommands: expected.length, tailBytes: 65 * expected.length })
    t.same(brokenInvariants(tables), [])
  }
})

t.test('a half-written checkpoint is discarded, and its leader cannot continue it', async (t) => {
  const { submit, tables, record } = await open()
  await submit(piece('dead', 10, 0), piece('dead', 10, 1))
  await submit(piece('next', 20, 0))
  t.equal(tables.machines.count('piece'), 1)
  for (const op of [piece('dead', 10, 2), switchTo('dead', 2), piece('next', 20, 2), switchTo('next', 2), piece('ahead', 99, 0)])
    await t.rejects(submit(op), { code: 'ERR_SKEIN_PRECONDITION' })
  await submit(switchTo('next', 1))
  await t.rejects(submit(piece('dead', 10, 0)), { message: /outdated/ })
  t.match(record(), { checkpoint: { id: 'next', index: 20 }, pending: undefined })
  await submit(piece('more', 30, 0), { op: 'machine.remove', name })
  t.same([tables.machines.count('piece'), tables.machines.count('page')], [0, 0])
})

t.test('the number of machines and the tail are limited', async (t) => {
  const { submit, record } = await open()
  for (let count = 1; count < machinesMax; count++) await submit({ op: 'machine.open', name: `m${count}` })
  await t.rejects(submit({ op: 'machine.open', name: 'more' }), { code: 'ERR_SKEIN_TOO_LARGE', message: /machines.remove/ })
  t.equal(fullTailRejection({ ...record(), tailBytes: tailBytesMax - 65 }, data), undefined)
  t.match(fullTailRejection({ ...record(), tailBytes: tailBytesMax }, data), { code: 'ERR_SKEIN_BUSY' })
  t.match(fullTailRejection({ ...record(), tailBytes: tailBytesMax - 64 }, data, 'why'), {
    code: 'ERR_SKEIN_TOO_LARGE',
    message: /: why$/,
  })
})

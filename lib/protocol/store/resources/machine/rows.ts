/**
 * Declares how an app's replicated state machines are stored. Each has a `machine` record, its checkpoint (a snapshot of its
 * state) split into `piece` rows, and its tail (the commands since the checkpoint) grouped into `page` rows.
 */

import { bytes, string } from '../../../../base/wire/decode.js'
import type { Checkpoint, MachineCommand, MachineRecord } from '../../../../model/apps/machine.js'
import { unchanged } from '../../backup-rule.js'
import { count, list, maybe, openFields, plain, text } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'
import { MachineTables, type MachineView } from './tables.js'

const checkpoint = maybe(openFields<Checkpoint>({ id: text, index: count, pieces: count, sizeBytes: count }))

const machineForm = openFields<MachineRecord>({
  name: text,
  id: count,
  lastIndex: count,
  checkpoint,
  pending: checkpoint,
  firstPage: count,
  endPage: count,
  tailCommands: count,
  tailBytes: count,
})
const pageForm = list(openFields<MachineCommand>({ index: count, term: count, data: plain(bytes) }))
const backup = { save: unchanged, restore: unchanged }

/** `code` identifies a kind of row on disk, and `form` serialises it. */
export const machines = defineResource({
  kinds: {
    machine: kindOfRow({ code: 18, key: string, form: machineForm, backup }),
    piece: kindOfRow({ code: 19, key: string, form: plain(bytes), backup }),
    page: kindOfRow({ code: 20, key: string, form: pageForm, backup }),
  },
  open() {
    const all = new MachineTables()
    return { tables: all.tables, view: { machines: all as MachineView } }
  },
})

/** The stored forms of state machines, and the readers of their operations. */
import type { Checkpoint, Machine, MachineCommand } from '../model/machine.js'
import { bytes, natural, object, string } from '../wire/decode.js'
import { count, fields, list, maybe, openFields, plain, text } from './forms.js'

const checkpoint = maybe(fields<Checkpoint>({ id: text, index: count, pieces: count, sizeBytes: count }))

export const machineForms = {
  machine: openFields<Machine>({
    name: text,
    id: count,
    lastIndex: count,
    checkpoint,
    pending: checkpoint,
    firstPage: count,
    endPage: count,
    tailCommands: count,
    tailBytes: count,
  }),
  piece: plain(bytes),
  page: list(fields<MachineCommand>({ index: count, term: count, data: plain(bytes) })),
}

export const machineOpReaders = {
  'machine.open': object({ name: string }),
  'machine.append': object({ name: string, data: bytes }),
  'machine.piece': object({ name: string, checkpoint: string, index: natural, number: natural, data: bytes }),
  'machine.switch': object({ name: string, checkpoint: string, pieces: natural }),
  'machine.remove': object({ name: string }),
}

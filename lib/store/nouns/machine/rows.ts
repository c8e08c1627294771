/** The stored forms of state machines, and the readers of their operations. */
import type { Checkpoint, Machine, MachineCommand } from '../../../model/machine.js'
import { bytes, natural, object, optional, string } from '../../../wire/decode.js'
import { count, list, maybe, openFields, plain, text } from '../../forms.js'

const checkpoint = maybe(openFields<Checkpoint>({ id: text, index: count, pieces: count, sizeBytes: count }))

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
  page: list(openFields<MachineCommand>({ index: count, term: count, data: plain(bytes) })),
}

const version = optional(natural)

export const machineOpReaders = {
  'machine.open': object({ name: string, version }),
  'machine.append': object({ name: string, data: bytes, version }),
  'machine.piece': object({ name: string, checkpoint: string, index: natural, number: natural, data: bytes }),
  'machine.switch': object({ name: string, checkpoint: string, pieces: natural, version }),
  'machine.version': object({ name: string, version: natural }),
  'machine.digest': object({ name: string, digest: object({ from: natural, to: natural, value: natural, by: string }) }),
  'machine.remove': object({ name: string }),
}

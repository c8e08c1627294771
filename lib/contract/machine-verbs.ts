/** The control verbs behind an app's state machines. */
import * as v from 'valibot'
import { isMachineName, machineNameWords, messageBytesMax } from '../model/machine.js'
import type { MachineAnswer, MachineInfo } from './machines.js'
import type { List } from './objects.js'

export interface MachineVerbs {
  /** `index` is the command's place in the log. */
  'machines.propose': [
    { readonly name: string; readonly command: Uint8Array; readonly version?: number },
    { readonly index: number; readonly answer: MachineAnswer },
  ]
  /** `message` is encoded plain data. */
  'machines.query': [{ readonly name: string; readonly message: Uint8Array }, MachineAnswer]
  'machines.list': [Record<never, never>, List<MachineInfo>]
  'machines.remove': [{ readonly name: string }, null]
}

const name = v.custom<string>(isMachineName, machineNameWords)
const message = v.pipe(v.instance(Uint8Array), v.maxLength(messageBytesMax))

export const machineSchemas = {
  'machines.propose': v.strictObject({
    name,
    command: message,
    version: v.exactOptional(v.pipe(v.number(), v.safeInteger(), v.minValue(1))),
  }),
  'machines.query': v.strictObject({ name, message }),
  'machines.list': v.strictObject({}),
  'machines.remove': v.strictObject({ name }),
}

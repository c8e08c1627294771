/** The control verbs behind an app's state machines. */
import * as v from 'valibot'
import { isMachineName, machineNameWords, messageBytesMax } from '../model/machine.js'
import type { MachineInfo } from './machine-types.js'
import type { List } from './types.js'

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

/** What `apply` or `query` gave. A failure travels as an answer, because callers would retry some errors. */
export type MachineAnswer =
  /** Encoded plain data. */
  | { readonly type: 'value'; readonly data: Uint8Array }
  /** The method threw. `code` is that of the app's error. */
  | { readonly type: 'threw'; readonly words: string; readonly code?: string }
  /** The method returned a value that cannot travel. */
  | { readonly type: 'local'; readonly words: string }
  /** The leader's copy has no answer in time, or no longer has it. */
  | { readonly type: 'missing'; readonly words: string }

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

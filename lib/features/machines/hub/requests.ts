/**
 * The requests that managers send each other about an app's state machine, through the RPC method `machine.call`. A "copy" is one
 * manager's replica, and the tail is the commands stored since the last checkpoint.
 */

import { array, boolean, bytes, natural, number, object, optional, read, string, tagged } from '../../../base/wire/decode.js'
import type { MachineResponse } from '../../../protocol/contract/apps/machines.js'
import type { CallHead } from '../../../protocol/contract/call.js'
import type { MethodParams, MethodResult } from '../../../protocol/contract/control.js'
import { readerOf } from '../../../protocol/store/operation.js'
import { type MachineOp, machineOps } from '../../../protocol/store/resources/machine/ops.js'
import type { AcceptedOutcome } from '../../../protocol/store/store.js'
import type { CopyReport } from '../index.js'

/** With `isLastResort`, a replica that cannot serve waits, or fails with the reason. Otherwise it responds with null. */
interface Serve {
  readonly name: string
  readonly isLastResort: boolean
}

/** Each entry is `[parameters, result]`. */
export interface MachineCalls {
  /** From the leader. Null if the manager lacks the machine. */
  report: [{ readonly name: string }, CopyReport | null]
  /** Tries the copy's codec on a command, and writes nothing. Null if the copy cannot serve. */
  decode: [MethodParams<'machines.propose'>, 'decodes' | 'rejects' | null]
  propose: [Serve & MethodParams<'machines.propose'>, MethodResult<'machines.propose'> | null]
  query: [Serve & MethodParams<'machines.query'>, MachineResponse | null]
  /** Writes a checkpoint that includes every command so far. */
  checkpoint: [{ readonly name: string }, null]
  /** To the leader. */
  write: [{ readonly ops: readonly MachineOp[] }, AcceptedOutcome]
  /** Asks for a checkpoint by the version that applied the tail. `none`: no running manager has that version. */
  refresh: [{ readonly name: string }, 'done' | 'none']
}

export type MachineCall = keyof MachineCalls

export type MachineRequest = Pick<CallHead, 'requestId' | 'deadlineMs' | 'by'> &
  { [Type in MachineCall]: { readonly type: Type } & MachineCalls[Type][0] }[MachineCall]

/** Sends a request to a manager, which may be this one. */
export type MachineCaller = <Type extends MachineCall>(
  node: string,
  type: Type,
  params: MachineCalls[Type][0],
  head: CallHead,
) => Promise<MachineCalls[Type][1]>

const head = { requestId: string, deadlineMs: number, by: optional(string) }
const named = object({ ...head, name: string })
const serve = { ...head, name: string, isLastResort: boolean }

const reader = tagged('type', {
  report: named,
  decode: object({ ...head, name: string, command: bytes, version: optional(natural) }),
  propose: object({ ...serve, command: bytes, version: optional(natural) }),
  query: object({ ...serve, message: bytes }),
  checkpoint: named,
  write: object({ ...head, ops: array(readerOf(machineOps)) }),
  refresh: named,
})

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readMachineRequest(value: unknown): MachineRequest {
  return read(reader, value, 'machine.call')
}

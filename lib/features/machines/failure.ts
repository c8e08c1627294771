/** Builds the error for a failure in the app's own code of a replicated state machine. */

import { type ErrorDetail, messageOf, SkeinError } from '../../base/errors.js'
import { plainName } from '../../model/apps/machine.js'

export type MachineStep = ErrorDetail['ERR_SKEIN_MACHINE_FAILED']['step']

/** Truncates the app's message, so that skein's advice still fits in an error that is sent to another peer. */
const thrownCharsMax = 600

export function machineFailed(
  machine: string,
  step: MachineStep,
  message: string,
  { cause, code }: { readonly cause?: unknown; readonly code?: string | undefined } = {},
): SkeinError<'ERR_SKEIN_MACHINE_FAILED'> {
  const detail = { machine: plainName(machine), step, ...(code !== undefined && { code }) }
  return new SkeinError(
    'ERR_SKEIN_MACHINE_FAILED',
    `machine ${plainName(machine)}: ${message}`,
    detail,
    cause === undefined ? {} : { cause },
  )
}

/** The message of whatever an app threw. Never throws. */
export function thrownMessage(thrown: unknown): string {
  return messageOf(thrown).slice(0, thrownCharsMax)
}

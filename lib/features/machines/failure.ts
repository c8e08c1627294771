/** The error for an app's machine that misbehaves. */

import { type ErrorDetail, messageOf, SkeinError } from '../../base/errors.js'
import { plainName } from '../../model/apps/machine.js'

export type MachineStep = ErrorDetail['ERR_SKEIN_MACHINE_FAILED']['step']

/** Leaves room for the hint in an error that crosses a link. */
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

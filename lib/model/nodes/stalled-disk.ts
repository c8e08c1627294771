/** Evaluates whether a node's disk has stopped taking writes, for the quorum, the planners and `doctor`. Pure. */

import { listSome } from '../../base/text/list-some.js'
import { stalledAfterMs } from './host-measures.js'

/** True if a pending disk write has waited (`writeAgeMs`) for too long. */
export function isStalled(load: { readonly writeAgeMs?: number } | undefined): boolean {
  return (load?.writeAgeMs ?? 0) >= stalledAfterMs
}

/** Falls back to the node's record if it has no recent report, as happens while its peer stops. */
export function wasLastStalled(
  node: { readonly isStalled?: true } | undefined,
  load: { readonly writeAgeMs?: number } | undefined,
): boolean {
  return load === undefined ? node?.isStalled === true : isStalled(load)
}

export function describeStall(names: readonly string[]): string {
  return names.length === 1 ? `the disk of ${names[0]} takes no writes` : `the disks of ${listSome(names)} take no writes`
}

export const stalledDiskRemedy = "check that host's storage and kernel log (dmesg); if the disk does not recover, reboot the host"

export function describeDiskError(error: string): string {
  return `its peer exited because it could not write to its disk: ${error}`
}

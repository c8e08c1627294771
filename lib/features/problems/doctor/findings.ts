/** What the checks of `doctor` read, and how their remarks become a finding. Pure. */

import type { DialReport } from '../../../model/nodes/dials.js'
import { listOf } from '../../../model/nodes/host-measures.js'
import type { CertificateAuthority } from '../../../protocol/contract/authority.js'
import type { Check, Finding } from '../../../protocol/contract/insight/doctor.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import type { Status } from '../../../protocol/contract/status.js'

export interface Facts {
  readonly status: Status
  readonly nodes: readonly Node[]
  /** The list of nodes comes from a manager without quorum. */
  readonly isStale: boolean
  readonly authority: CertificateAuthority
  /** Id of the node to be stopped. Undefined means any one manager. */
  readonly next: string | undefined
  /** Or why there is no report. `isLasting`: asking again does not help. */
  readonly dials: DialReport | { readonly why: string; readonly remedy: string; readonly isLasting: boolean }
  readonly nowMs: number
}

/** A problem found on one or more nodes. */
export type Remark = Required<Pick<Finding, 'text' | 'remedy'>> & { readonly state: 'watch' | 'stop'; readonly unknown?: true }

export function findingOf(check: Check, fine: string, remarks: readonly Remark[]): Finding {
  if (remarks.length === 0) return { check, state: 'fine', text: fine }
  return {
    check,
    state: remarks.some(({ state }) => state === 'stop') ? 'stop' : 'watch',
    ...(remarks.every((remark) => remark.unknown) && { unknown: true }),
    text: remarks.map(({ text }) => text).join('; '),
    remedy: remarks.map(({ remedy }) => remedy).join('; '),
  }
}

export function remarkOn(nodes: readonly Node[], words: string, remedy: string, as = watch): readonly Remark[] {
  return nodes.length === 0 ? [] : [as(`${namesOf(nodes)} ${nodes.length === 1 ? 'is' : 'are'} ${words}`, remedy)]
}

export function watch(text: string, remedy: string): Remark {
  return { state: 'watch', text, remedy }
}

export function namesOf(nodes: readonly Node[]): string {
  return listOf(nodes.map(({ name }) => name))
}

export function unknown(text: string, remedy: string): Remark {
  return { state: 'watch', unknown: true, text, remedy }
}

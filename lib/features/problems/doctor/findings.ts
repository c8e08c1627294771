/**
 * The input of the checks of `skein doctor`, and helpers that combine a check's issues into one finding. A finding is `fine`,
 * `watch` (a warning) or `stop` (it is not safe to proceed). Pure.
 */

import { listSome } from '../../../base/text/list-some.js'
import type { DialReport } from '../../../model/nodes/dials.js'
import { describeFindingReason, type FindingReason, type NodeFindingCode } from '../../../model/reasons/finding.js'
import type { CertificateAuthority } from '../../../protocol/contract/authority.js'
import type { Finding } from '../../../protocol/contract/insight/doctor.js'
import type { Problem } from '../../../protocol/contract/insight/problems.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import type { Status } from '../../../protocol/contract/status.js'

export interface DoctorContext {
  readonly status: Status
  readonly nodes: readonly Node[]
  /** The list of nodes comes from a manager without quorum. */
  readonly isStale: boolean
  readonly authority: CertificateAuthority
  /** Id of the node to be stopped. Undefined means any one manager. */
  readonly next: string | undefined
  /** No peer is to be stopped, so only the present state counts. */
  readonly isHealthCheck?: boolean
  /**
   * The results of the connection attempts between nodes, or the reason why they are unavailable. `isLasting`: a retry does not
   * help.
   */
  readonly dials: DialReport | { readonly why: string; readonly remedy: string; readonly isLasting: boolean }
  readonly nowMs: number
}

/** A problem found on one or more nodes. */
export interface CheckIssue {
  readonly state: 'watch' | 'stop'
  readonly unknown?: true
  readonly reason: FindingReason
  readonly remedy: string
}

export function findingOf(check: Finding['check'], fine: string, issues: readonly CheckIssue[]): Finding {
  if (issues.length === 0) return { check, state: 'fine', text: fine }
  return {
    check,
    state: issues.some(({ state }) => state === 'stop') ? 'stop' : 'watch',
    ...(issues.every((issue) => issue.unknown) && { unknown: true }),
    text: issues.map(({ reason }) => describeFindingReason(reason)).join('; '),
    reasons: issues.map(({ reason }) => reason),
    remedy: issues.map(({ remedy }) => remedy).join('; '),
  }
}

export function checkWarning(check: Finding['check'], reason: FindingReason, remedy: string): Finding {
  return findingOf(check, '', [watchIssue(reason, remedy)])
}

/** Repeats an entry of the problem list. */
export function listedWarning(check: Finding['check'], { id, title, detail, remedy, unknown }: Problem): Finding {
  const text = `${unknown === undefined ? '' : 'last known: '}${title}${detail && ` (${detail})`}`
  return checkWarning(check, { code: 'problem-listed', problem: id, text }, remedy)
}

export function nodeIssues(
  nodes: readonly Node[],
  code: NodeFindingCode,
  remedy: string,
  as = watchIssue,
): readonly CheckIssue[] {
  return nodes.length === 0 ? [] : [as({ code, nodes: nodeNames(nodes) }, remedy)]
}

export function watchIssue(reason: FindingReason, remedy: string): CheckIssue {
  return { state: 'watch', reason, remedy }
}

export function namesOf(nodes: readonly Node[]): string {
  return listSome(nodeNames(nodes))
}

export function nodeNames(nodes: readonly Node[]): readonly string[] {
  return nodes.map(({ name }) => name)
}

export function unknownIssue(reason: FindingReason, remedy: string): CheckIssue {
  return { state: 'watch', unknown: true, reason, remedy }
}

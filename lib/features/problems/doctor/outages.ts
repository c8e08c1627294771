/** What `doctor --health` takes from the problem list, so that monitoring sees what `skein status` sees. Pure. */

import { describeScope } from '../../../model/problem.js'
import type { Finding } from '../../../protocol/contract/insight/doctor.js'
import type { Problem, ProblemList } from '../../../protocol/contract/insight/problems.js'
import { findingOf, listedWarning, unknownIssue } from './findings.js'

/** Makes each outage fail the check. Its finding replaces a warning about the same problem. */
export function withOutages(findings: readonly Finding[], problems: readonly Problem[]): readonly Finding[] {
  // The quorum has a check of its own.
  const outages = problems.filter(({ id, outage }) => outage && id !== 'quorum')
  const isRepeated = ({ reasons = [] }: Finding): boolean =>
    reasons.some((reason) => reason.code === 'problem-listed' && outages.some(({ id }) => id === reason.problem))
  return [
    ...findings.filter((finding) => !isRepeated(finding)),
    ...outages.map((problem): Finding => ({ ...listedWarning('services', problem), state: 'stop' })),
  ]
}

/** For a caller who may not make the check of the quorum. Everybody sees its loss in the list. */
export function findLostQuorum({ items }: ProblemList): readonly Finding[] {
  return items.filter(({ id }) => id === 'quorum').map((problem) => ({ ...listedWarning('quorum', problem), state: 'stop' }))
}

export function findScope(list: ProblemList): readonly Finding[] {
  if (list.limitedTo === undefined) return []
  const why = describeScope(list.limitedTo)
  return [findingOf('services', '', [unknownIssue({ code: 'unchecked', why }, "connect as the cluster's admin to see them")])]
}

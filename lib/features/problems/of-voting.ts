/** Reports a problem in `skein status` when the managers were started with different values of the option `managers`. Pure. */

import { type FoundProblem, joinNonEmpty, type ProblemContext } from '../../control/manager/problem-context.js'
import { listOf } from '../../model/nodes/host-measures.js'
import { isRetiredManager, mostConservative, type VotingRule } from '../../model/nodes/voting.js'

export function findVotingConflict({ view, voterIds = [] }: ProblemContext): readonly FoundProblem[] {
  const names = new Map<VotingRule, string[]>()
  for (const node of view.managerNodes()) {
    const rule = isRetiredManager(node, voterIds) ? undefined : node.process?.managers
    if (rule !== undefined) names.set(rule, [...(names.get(rule) ?? []), node.name])
  }
  if (names.size < 2) return []
  const values = [...names].map(([rule, its]) => `${rule} on ${listOf(its.sort())}`)
  return [
    {
      id: 'voting',
      kind: 'host',
      severity: 'warning',
      title: 'The managers disagree on how many of them vote',
      detail: joinNonEmpty(
        ...values.sort(),
        `the most conservative value applies, which is ${mostConservative([...names.keys()])}`,
      ),
      remedy: 'restart them one at a time with the same value of the option managers, or of --managers',
    },
  ]
}

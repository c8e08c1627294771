/** Reports a problem in `skein status` when the managers disagree on their votes, or two vote where three could. Pure. */

import { listSome } from '../../base/text/list-some.js'
import { type FoundProblem, joinNonEmpty, type ProblemContext } from '../../control/manager/problem-context.js'
import { isRetiredManager, mostConservative, type VotingRule } from '../../model/nodes/voting.js'

export function findVotingConflict({ view, voterIds = [] }: ProblemContext): readonly FoundProblem[] {
  const names = new Map<VotingRule, string[]>()
  for (const node of view.managerNodes()) {
    const rule = isRetiredManager(node, voterIds) ? undefined : node.process?.managers
    if (rule !== undefined) names.set(rule, [...(names.get(rule) ?? []), node.name])
  }
  if (names.size < 2) return []
  const values = [...names].map(([rule, its]) => `${rule} on ${listSome(its.sort())}`)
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

/** Two voters that keep their votes are worse than one. This state is left when a third manager is removed. */
export function findMissingManager({ view, quorum }: ProblemContext): readonly FoundProblem[] {
  const managers = [...view.managerNodes()]
  const keepVotes = managers.some(({ process }) => (process?.managers ?? 'auto') !== 'auto')
  if (quorum.voters !== 2 || managers.length !== 2 || !keepVotes) return []
  const worker = [...view.nodes()].find(({ role, state, address }) => role === 'worker' && state === 'ready' && address !== '')
  if (worker === undefined) return []
  return [
    {
      id: 'voting/third',
      kind: 'host',
      severity: 'warning',
      title: 'The cluster has only two managers',
      detail: 'if either of them stops, nothing can be changed or replaced',
      remedy: `run skein node promote ${worker.name}`,
      // `skein server add` promotes one server after another.
      graceMs: 10_000,
    },
  ]
}

/** Reports a problem in `skein status` when no voting manager stores the cluster state on disk. Pure. */

import { listSome } from '../../base/text/list-some.js'
import type { FoundProblem, ProblemContext } from '../../control/manager/problem-context.js'
import { acceptsMemory, inMemoryLabel } from '../../model/nodes/in-memory.js'

/** A manager with a directory that has just joined needs a moment to get its vote. */
const promotionMs = 10_000

/**
 * An in-memory cluster is normal in development and tests. It is reported only in production, or if some manager has a data
 * directory, which suggests that persistence was intended.
 */
export function findStateInMemory({ view, voterIds = [], isProduction }: ProblemContext): readonly FoundProblem[] {
  const managers = [...view.nodes()].filter(({ role }) => role === 'manager')
  const voters = managers.filter(({ raftId = 0 }) => voterIds.includes(raftId))
  if (voters.length === 0 || voters.some((each) => !each.isEphemeral || acceptsMemory(each))) return []
  if (!isProduction && managers.every(({ isEphemeral }) => isEphemeral)) return []
  return [
    {
      id: 'memory',
      kind: 'host',
      severity: 'warning',
      title: "The cluster's state is only in memory",
      detail: `no voting manager has a directory (${listSome(voters.map(({ name }) => name))}); if they crash or stop together, keys and jobs are lost`,
      remedy: `replace them one at a time with managers that have a dir on a persistent disk; if this is intended, give them the label ${inMemoryLabel}=true`,
      graceMs: promotionMs,
    },
  ]
}

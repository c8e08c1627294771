/**
 * Reports a problem (an alert in `skein status`) for each purge that is stuck. A purge deletes a namespace with everything in it.
 * Pure.
 */

import { listSome } from '../../base/text/list-some.js'
import { type FoundProblem, joinNonEmpty, type ProblemContext } from '../../control/manager/problem-context.js'
import { recovered } from '../../control/manager/problem-outcome.js'
import { contentsOf } from '../../protocol/store/resources/namespace/queries.js'
import { awaitedNodes } from './purge-plan.js'

/** Longer than most tasks take to stop. */
const graceMs = 60_000

/** A purge that is no longer found has removed its namespace. */
export const purgeProblems = { finders: [findPurges], endings: { purge: () => recovered } }

export function* findPurges({ view, nowMs }: ProblemContext): Generator<FoundProblem> {
  for (const { id, name, isPurging, updatedAtMs } of view.namespaces()) {
    if (!isPurging) continue
    const left = Object.entries(contentsOf(view, name)).map(([sort, names]) => names.length > 0 && `${sort}: ${listSome(names)}`)
    const nodes = awaitedNodes(view, name, nowMs).map((node) => `data on ${node.name} which is ${node.state}`)
    yield {
      id: `purge/${id}`,
      kind: 'volume',
      severity: 'warning',
      title: `The purge of namespace ${name} has not finished`,
      detail: joinNonEmpty(...left, ...nodes) || 'an engine does not delete its volumes',
      remedy: "if a node is down, bring it back or give it up with skein node rm NODE --force; otherwise see the leader's log",
      sinceMs: updatedAtMs,
      graceMs,
    }
  }
}

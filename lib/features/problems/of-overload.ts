/**
 * Reports overloaded nodes and frequent elections as problems in `skein status`. A node is overloaded if its event loop lags,
 * so that its timers fire late. Pure.
 */

import { type FoundProblem, joinNonEmpty, type ProblemContext } from '../../control/manager/problem-context.js'
import {
  closedBecause,
  nodeOutcome,
  type ResolutionCheck,
  recovered,
  unknownBecause,
} from '../../control/manager/problem-outcome.js'
import { formatRoundedDuration, hostThresholds } from '../../model/nodes/host-measures.js'
import { describeLag, isLagging, lagLimitMs, lagRemedy, overloadRemedy } from '../../model/nodes/overload.js'
import { recentFailovers } from './failovers.js'

/** A build or a mass start may keep a host busy for a while. */
const graceMs = { warning: 120_000, critical: 30_000 } as const
/** The failovers tolerated in an hour. It allows each of five managers to lose power once. */
const failoversMax = 5

export function* findLag({ view, load: loadOf, isSilent }: ProblemContext): Generator<FoundProblem> {
  for (const node of view.nodes()) {
    const load = loadOf(node.id)
    if (!isLagging(load) || node.state === 'down' || isSilent(node)) continue
    // The lag is critical once it makes disk syncs (`syncMs`) so slow that a manager can lose an election.
    const severity = (load?.syncMs ?? 0) >= hostThresholds.syncMs.stop ? 'critical' : 'warning'
    yield {
      id: `lag/${node.id}`,
      kind: 'host',
      severity,
      node: node.id,
      title: `Node ${node.name} is overloaded`,
      detail: joinNonEmpty(describeLag({ name: node.name, load }), severity === 'critical' && 'elections may fail'),
      remedy: lagRemedy(load),
      graceMs: graceMs[severity],
      isLive: true, // the manager observes it directly, so it holds without a quorum too
    }
  }
}

/** Recovery needs half the limit, so that a lag near the limit does not flap. */
export const endOfLag: ResolutionCheck = (context, id) =>
  nodeOutcome(context, id, ({ name }) => {
    const load = context.load(id)
    if (load === undefined) return unknownBecause(`${name} has not reported its load`)
    if (load.sustainedLagMs === undefined) return closedBecause(`the release of ${name} does not report its lag`)
    return load.sustainedLagMs < lagLimitMs / 2 ? recovered : unknownBecause('the lag is still close to its limit')
  })

/** Overrides the advice and the causes of a problem that the lag of one of these nodes may explain. */
export function ifLagging(
  { view, load }: ProblemContext,
  ids: readonly string[],
): Pick<FoundProblem, 'remedy' | 'causes'> | undefined {
  const remedy = overloadRemedy(ids.map((id) => ({ name: view.node(id)?.name ?? id, load: load(id) })))
  return remedy === undefined ? undefined : { remedy, causes: ids.map((id) => `lag/${id}`) }
}

export function* findElections(context: ProblemContext): Generator<FoundProblem> {
  const { view, nowMs } = context
  const failovers = recentFailovers(view, nowMs)
  const [first, last] = [failovers[0], failovers.at(-1)]
  if (first === undefined || last === undefined || failovers.length <= failoversMax) return
  const managers = [...view.nodes()].filter(({ role }) => role === 'manager').map(({ id }) => id)
  yield {
    id: 'elections',
    kind: 'host',
    severity: 'warning',
    title: 'The cluster keeps losing its leader',
    detail: `${failovers.length} unplanned elections in ${formatRoundedDuration(nowMs - first.atMs)}, the last ${formatRoundedDuration(nowMs - last.atMs)} ago; writes pause during each`,
    remedy:
      ifLagging(context, managers)?.remedy ??
      "check the managers' CPU load and network, and whether they crash; skein events lists the elections",
    sinceMs: first.atMs,
  }
}

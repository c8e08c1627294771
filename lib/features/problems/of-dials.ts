/**
 * Reports a problem in `skein status` for each manager that cannot be reached. A dial is one node's attempt to connect to
 * another. Pure.
 */

import type { FoundProblem, ProblemContext } from '../../control/manager/problem-context.js'
import {
  closedBecause,
  nodeOutcome,
  type ResolutionCheck,
  recovered,
  unknownBecause,
} from '../../control/manager/problem-outcome.js'
import { closedPortRemedy } from '../../model/nodes/dials.js'
import { ifLagging } from './of-overload.js'

/** A failure is reported only after this long, by which time the connection has been retried. */
const graceMs = 10_000

export function* findDials(context: ProblemContext): Generator<FoundProblem> {
  for (const node of context.view.nodes()) {
    const dial =
      node.role === 'manager' && node.state === 'ready' && !context.isSilent(node) ? context.dialOf(node.id) : undefined
    if (dial?.fault === undefined) continue
    yield {
      id: `dial/${node.id}`,
      kind: 'host',
      severity: 'warning',
      node: node.id,
      title: `Manager ${node.name} cannot be reached`,
      detail: `from ${context.view.node(dial.from)?.name ?? dial.from}, ${dial.fault}; the loss of another manager may cost the quorum, or cut workers off`,
      remedy: closedPortRemedy([node]),
      graceMs,
      ...ifLagging(context, [node.id, dial.from]),
    }
  }
}

export const endOfDial: ResolutionCheck = (context, id) =>
  nodeOutcome(context, id, (node) => {
    const dial = context.dialOf(id)
    if (dial !== undefined && dial.fault === undefined) return recovered
    return node.role === 'manager'
      ? unknownBecause('its address has not been tried again')
      : closedBecause('the worker opens its tunnels itself')
  })

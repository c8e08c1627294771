/**
 * Reports interrupted takeovers as problems in `skein status`. In a takeover, a deploy stops a service ("sets it aside") for the
 * service that replaces it. If the deploy is interrupted, nothing restarts or removes the old one. Pure.
 */

import type { FoundProblem, ProblemContext } from '../../control/manager/problem-context.js'
import { type ProblemOutcome, recovered, serviceOutcome } from '../../control/manager/problem-outcome.js'
import { stackLabel } from '../../model/stacks/stack-label.js'
import { namespaceOf, qualifiedName } from '../../model/tenants/namespace.js'
import { isSetAside } from '../../model/traffic/handover.js'
import { unfinishedRelease } from '../../protocol/store/resources/release/queries.js'

/** Leaves time for the next deploy to inherit the takeover, or for the leader to undo it. */
const graceMs = 60_000

export function* findTakeovers({ view }: ProblemContext): Generator<FoundProblem> {
  for (const service of view.services()) {
    const { id, spec, namespace, updatedAtMs } = service
    const stack = spec.labels?.[stackLabel]
    if (stack === undefined || !isSetAside(spec) || unfinishedRelease(view, { stack, ...(namespace && { namespace }) })) continue
    yield {
      id: `takeover/${id}`,
      kind: 'tasks',
      severity: 'warning',
      title: `${qualifiedName(service, spec.name)} stays stopped after an interrupted deploy`,
      detail: 'the deploy stopped it for its successor, and neither started nor removed it afterwards',
      remedy: `deploy the stack again, or run skein stack rollback ${stack}`,
      scope: namespaceOf(service),
      service: id,
      sinceMs: updatedAtMs,
      graceMs,
    }
  }
}

export function endOfTakeover(context: ProblemContext, id: string): ProblemOutcome {
  return serviceOutcome(context, id, () => recovered)
}

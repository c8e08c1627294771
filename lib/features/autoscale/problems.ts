/**
 * Reports a problem (a built-in alert, shown by `skein status`) for each service whose autoscaling is blocked, and decides when
 * that problem is resolved.
 */

import { type FoundProblem, type ProblemContext, tasksProblemId } from '../../control/manager/problem-context.js'
import {
  closedBecause,
  type ProblemOutcome,
  recovered,
  serviceOutcome,
  unknownBecause,
} from '../../control/manager/problem-outcome.js'
import type { ScalingObstacle } from '../../model/spec/autoscale.js'
import type { Service } from '../../model/spec/service.js'
import { namespaceOf, qualifiedName } from '../../model/tenants/namespace.js'

/** For each kind of obstacle, the problem's title and a function that builds the remedy from the service's name. */
const blockerMessages = {
  max: [
    'needs more replicas than its maximum',
    (name) => `raise it with skein service autoscale ${name} --max N, or change its targets`,
  ],
  quota: [
    'needs more replicas than its quota allows',
    () => "ask the cluster's admin for a larger quota, or scale other services down",
  ],
  figures: [
    'lacks the figures to scale by',
    (name) => `skein top --service ${name} shows what is missing; fix the gauge, or the node that sends no figures`,
  ],
  // Only an old release has stored this kind, and the autoscaler's next decision replaces it.
  sleep: ['cannot go to sleep', () => 'upgrade the nodes that run an earlier release'],
  wake: ['cannot be woken', (name) => `skein service ps ${name} says why no task runs`],
} as const satisfies Record<ScalingObstacle['kind'], readonly [string, (name: string) => string]>

export const autoscaleProblems = { finders: [findObstacles], endings: { autoscale: endOfAutoscaler } }

function findObstacles({ view }: ProblemContext): readonly FoundProblem[] {
  return [...view.services()].flatMap((service) => ofAutoscaler(service) ?? [])
}

function ofAutoscaler(service: Service): FoundProblem | undefined {
  const { id, spec, autoscaled } = service
  const obstacle = spec.autoscale && autoscaled?.obstacle
  if (obstacle === undefined || service.stopped) return undefined
  const { kind, text } = obstacle
  const [message, remedyFor] = blockerMessages[kind]
  const title = `${qualifiedName(service, spec.name)} ${message}`
  return {
    id: `autoscale/${id}`,
    kind: 'autoscale',
    severity: kind === 'wake' ? 'critical' : 'warning',
    title,
    detail: text,
    remedy: remedyFor(spec.name),
    scope: namespaceOf(service),
    service: id,
    // If one of these problems is listed, this one is shown as a part of it, with the text `asEffect`.
    causes: kind === 'sleep' ? ['releases'] : kind === 'figures' || kind === 'wake' ? [tasksProblemId(id)] : [],
    asEffect: kind === 'sleep' ? title : `${title}: ${text}`,
  }
}

function endOfAutoscaler(context: ProblemContext, id: string): ProblemOutcome {
  return serviceOutcome(context, id, ({ spec, asleep, running }) => {
    if (!spec.autoscale) return closedBecause('autoscaling was switched off')
    if (asleep) return closedBecause('the service has gone to sleep')
    return running > 0 ? recovered : unknownBecause('no task runs', tasksProblemId(id))
  })
}

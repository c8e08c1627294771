/** Finds the services that answer with errors, and the autoscalers that cannot do their work. Pure. */

import type { ScalingObstacle } from '../../model/autoscale.js'
import { listOf } from '../../model/host-measures.js'
import { namespaceOf, qualifiedName } from '../../model/namespace.js'
import type { Service } from '../../model/service.js'
import { type Facts, type Found, nodeProblemId } from './facts.js'
import { tasksProblemId } from './of-tasks.js'

/** Every site has some errors, and the loss of a task costs the requests that it held. */
const errorsMin = 3
const shareOfErrors = { warning: 0.05, critical: 0.5 } as const

/** @param troubled The nodes that have a problem, by id. */
export function ofErrors({ view, requestsOf }: Facts, service: Service, troubled: ReadonlyMap<string, Found>): Found | undefined {
  const { id, spec } = service
  const { requests, errors } = requestsOf(id)
  const share = Math.min(1, errors / Math.max(requests, 1))
  if (Math.round(errors) < errorsMin || share < shareOfErrors.warning) return undefined
  const hosts = [...new Set(spec.routes?.flatMap(({ host }) => host ?? []))]
  const numbers = `${Math.round(100 * share)} % of ${Math.round(Math.max(requests, errors))} recent requests`
  const nodes = troubled.size === 0 ? [] : [...view.runningOfService(id).keys()].filter((node) => troubled.has(node))
  return {
    id: `route/${id}`,
    kind: 'route',
    severity: share >= shareOfErrors.critical ? 'critical' : 'warning',
    title: `${qualifiedName(service, spec.name)} answers with errors${hosts.length === 0 ? '' : ` at ${listOf(hosts)}`}`,
    detail: `${numbers} ${hosts.length === 0 ? 'failed' : 'got a status of 500 or above, or no answer'}`,
    remedy: `read its output with skein service logs ${spec.name}; skein why URL checks each step to a task`,
    scope: namespaceOf(service),
    service: id,
    causes: [tasksProblemId(id), ...nodes.sort().map(nodeProblemId)],
    asEffect: `${qualifiedName(service, spec.name)} failed ${numbers}`,
    isLive: true,
  }
}

/** The remedies take the service's name. */
const obstacleWords = {
  max: ['needs more replicas than its maximum', (name) => `skein service autoscale ${name} changes its bounds and targets`],
  quota: [
    'needs more replicas than its quota allows',
    () => "ask the cluster's admin for a larger quota, or scale other services down",
  ],
  figures: [
    'lacks the figures to scale by',
    (name) => `skein top --service ${name} shows what is missing; mend the gauge, or upgrade the node`,
  ],
  sleep: ['cannot go to sleep', () => 'upgrade the nodes that run an earlier release'],
  wake: ['cannot be woken', (name) => `skein service ps ${name} says why no task runs`],
} as const satisfies Record<ScalingObstacle['kind'], readonly [string, (name: string) => string]>

export function ofAutoscaler(service: Service): Found | undefined {
  const { id, spec, autoscaled } = service
  const obstacle = spec.autoscale && autoscaled?.obstacle
  if (obstacle === undefined) return undefined
  const { kind, text } = obstacle
  const [words, remedyFor] = obstacleWords[kind]
  const title = `${qualifiedName(service, spec.name)} ${words}`
  return {
    id: `autoscale/${id}`,
    kind: 'autoscale',
    severity: kind === 'wake' ? 'critical' : 'warning',
    title,
    detail: text,
    remedy: remedyFor(spec.name),
    scope: namespaceOf(service),
    service: id,
    causes: kind === 'sleep' ? ['releases'] : kind === 'figures' || kind === 'wake' ? [tasksProblemId(id)] : [],
    asEffect: kind === 'sleep' ? title : `${title}: ${text}`,
  }
}

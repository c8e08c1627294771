/** Reports services with a high rate of failed requests, as counted by the proxies, as problems in `skein status`. Pure. */

import { listSome } from '../../base/text/list-some.js'
import { type FoundProblem, nodeProblemId, type ProblemContext, tasksProblemId } from '../../control/manager/problem-context.js'
import {
  closedBecause,
  isSwitchedOff,
  type ProblemOutcome,
  recovered,
  serviceOutcome,
  unknownBecause,
  unknownMsMax,
} from '../../control/manager/problem-outcome.js'
import { formatRoundedDuration } from '../../model/nodes/host-measures.js'
import type { Service } from '../../model/spec/service.js'
import { namespaceOf, qualifiedName } from '../../model/tenants/namespace.js'
import type { Service as PublicService } from '../../protocol/contract/service-state.js'
import { servedMin } from '../usage/last-requests.js'
import { ingressPortNamesOf } from './of-ports.js'

/** Fewer errors are ignored: every site has some, and losing a task fails the requests that it was serving. */
const errorsMin = 3
/** The error rates at which a problem is reported. `ofFew` applies to a service with little traffic. */
const shareOfErrors = { warning: 0.05, critical: 0.5, ofFew: 0.25 } as const
/** After this long without a request, earlier errors no longer reflect the current state. */
const idleMs = 60_000
/** Errors count for up to 20 s, and their reports come late. */
const lingerMs = 45_000

/** @param nodeProblems The nodes that have a problem, by id. */
export function errorRateProblem(
  context: ProblemContext,
  service: Service,
  presented: PublicService,
  nodeProblems: ReadonlyMap<string, FoundProblem>,
): FoundProblem | undefined {
  const { view } = context
  const { id, spec } = service
  const sample = recentErrors(context, id) ?? lastErrors(context, presented)
  if (sample === undefined) return undefined
  // The counts come from rates. Round them first, so that the share is one that whole requests can have.
  const errors = Math.round(sample.errors)
  const { agoMs } = sample
  const requests = Math.max(errors, Math.round(sample.requests))
  const share = errors / requests
  const hosts = [...new Set(spec.routes?.flatMap(({ host }) => host ?? []))]
  const numbers = `${Math.round(100 * share)} % of ${requests} recent requests`
  const nodes = nodeProblems.size === 0 ? [] : [...view.runningOfService(id).keys()].filter((node) => nodeProblems.has(node))
  const isCut = (node: string, from = ''): boolean => view.runningOfService(id).has(node) || view.runningOfService(id).has(from)
  const undialled = [...view.nodes()].flatMap((node) => {
    const dial = context.dialOf(node.id)
    return dial?.fault !== undefined && isCut(node.id, dial.from) ? node.id : []
  })
  return {
    id: `route/${id}`,
    kind: 'route',
    severity: share >= shareOfErrors.critical ? 'critical' : 'warning',
    title: `${qualifiedName(service, spec.name)} responds with errors${hosts.length === 0 ? '' : ` at ${listSome(hosts)}`}`,
    detail: `${numbers} ${hosts.length === 0 ? 'failed' : 'got a status of 500 or above, or no response'}`,
    remedy: `read its output with skein service logs ${spec.name}; skein why URL checks each step to a task`,
    scope: namespaceOf(service),
    service: id,
    causes: [tasksProblemId(id), ...nodes.sort().map(nodeProblemId), ...undialled.sort().map((node) => `dial/${node}`)],
    asEffect: `${qualifiedName(service, spec.name)} failed ${numbers}`,
    isLive: true,
    // Until requests succeed again, nothing shows that the repair has helped.
    ...(Math.round(context.lastRequestsOf(id)?.servedSince ?? 0) > 0 && { lingerMs }),
    ...(agoMs >= idleMs && { unknown: `no request has come for ${formatRoundedDuration(agoMs)}; send a few to find out` }),
  }
}

function recentErrors({ requestsOf }: ProblemContext, id: string) {
  const { requests, errors } = requestsOf(id)
  return Math.round(errors) >= errorsMin && errors >= shareOfErrors.warning * requests
    ? { requests, errors, agoMs: 0 }
    : undefined
}

/**
 * A service with little traffic is judged by its last requests. If they all failed, it stays listed even while no requests
 * arrive.
 */
function lastErrors({ lastRequestsOf, wallMs }: ProblemContext, presented: PublicService) {
  // `failed` and `served` count the latest series of failures and the successes between them. `servedSince` counts the successes
  // after it. With `isMixed`, successes came in the same report as the last failure, so their order is unknown.
  const last = lastRequestsOf(presented.id)
  if (last === undefined || Math.round(last.failed) < errorsMin || Math.round(last.servedSince) > 0) return undefined
  const requests = last.failed + last.served
  const errors = last.failed
  const agoMs = wallMs - last.atMs
  const retentionMs = last.isMixed || ingressPortNamesOf(presented).length === 0 ? idleMs : unknownMsMax
  return errors >= shareOfErrors.ofFew * requests && agoMs < retentionMs && !isSwitchedOff(presented)
    ? { requests, errors, agoMs }
    : undefined
}

/** Decides whether the problem has really recovered once it is no longer detected. */
export function endOfErrors(context: ProblemContext, id: string): ProblemOutcome {
  return serviceOutcome(context, id, (presented) => {
    const { requests, errors } = context.requestsOf(id)
    const last = context.lastRequestsOf(id)
    const isLow = Math.round(errors) <= shareOfErrors.warning * requests
    // A busy site may never have a moment without any error.
    if (last && isLow && (Math.round(last.servedSince) >= servedMin || (last.isMixed && errors >= 1))) return recovered
    if (ingressPortNamesOf(presented).length === 0 && !presented.ports?.length)
      return closedBecause('the service no longer has a route or a port')
    if (last === undefined || last.failed === 0) return unknownBecause('this manager has seen too few of its requests')
    const [agoMs, hasSuccess] = [context.wallMs - last.atMs, last.isMixed || last.servedSince > 0]
    if (agoMs < (hasSuccess || ingressPortNamesOf(presented).length === 0 ? idleMs : unknownMsMax))
      return unknownBecause('too few requests have succeeded since')
    return closedBecause(`too few requests have succeeded to tell, and none has come for ${formatRoundedDuration(agoMs)}`)
  })
}

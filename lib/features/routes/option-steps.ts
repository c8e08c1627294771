/** What `skein why` prints about the options that may answer a request before a task gets it. Pure. */

import { isFailing } from '../../model/spec/health.js'
import type { Service } from '../../model/spec/service.js'
import { stackLabel } from '../../model/stacks/stack-label.js'
import { namespaceOf } from '../../model/tenants/namespace.js'
import { isOutsideCluster, type RateLimit, resolveRateLimit } from '../../model/traffic/route-options.js'
import type { PathStep } from '../../protocol/contract/routes.js'
import type { OwnedRoute } from '../../protocol/store/resources/service/http-routes.js'
import type { StoreView } from '../../protocol/store/view.js'

const step = (text: string, state: PathStep['state'] = 'ok'): PathStep => ({ step: 'option', state, text })
const listed = (ranges: readonly string[]): string => ranges.slice(0, 5).join(', ') + (ranges.length > 5 ? ', …' : '')

export function optionSteps(
  view: StoreView,
  { allow, deny, redirectTo, rateLimit, basicAuth, forwardAuth, service }: OwnedRoute,
): readonly PathStep[] {
  return [
    allow && step(`only clients from ${listed(allow)} are served; others get 403`),
    deny?.length ? step(`clients from ${listed(deny)} get 403`) : undefined,
    redirectTo === undefined ? undefined : step(`requests are redirected to ${redirectTo}`),
    rateLimit && evaluateRateLimit(rateLimit),
    basicAuth && step(`only the users in secret ${basicAuth.secret} are served; others get 401`),
    forwardAuth && evaluateForwardAuth(view, service, new URL(forwardAuth.url)),
  ].filter((each) => each !== undefined)
}

function evaluateRateLimit(limit: RateLimit): PathStep {
  const { requests, periodMs, burst } = resolveRateLimit(limit)
  const message = `each node has a rate limit for each client: ${requests} in ${periodMs / 1000} s, and ${burst} at once; further requests get 429`
  return step(message)
}

function evaluateForwardAuth(view: StoreView, requester: Service, url: URL): PathStep {
  if (isOutsideCluster(url)) return step(`forward auth asks ${url.origin} about each request; that server is not checked here`)
  const service = findService(view, requester, url.hostname)
  if (service === undefined)
    return step(`forward auth asks ${url.hostname}, and no service has that name; requests get 503`, 'broken')
  const message = `forward auth asks service ${service.spec.name}`
  const isServing = [...view.tasksOfService(service.id)].some(
    (task) => task.desired === 'running' && task.observed === 'running' && !isFailing(task),
  )
  return isServing
    ? step(`${message} about each request`)
    : step(`${message}, which has no healthy task; requests get 503`, 'broken')
}

/**
 * Resolves a service name in the same order as a proxy: in the requester's stack, by full name, and on the requester's networks.
 */
function findService(view: StoreView, requester: Service, name: string): Service | undefined {
  const all = [...view.servicesIn(namespaceOf(requester))]
  const named = (wanted: string) => all.find(({ spec }) => spec.name.toLowerCase() === wanted.toLowerCase())
  const networksOf = ({ spec }: Service): readonly string[] => (spec.task.networks?.length ? spec.task.networks : ['default'])
  const isNeighbour = (other: Service): boolean => {
    const { name: own, labels, task } = other.spec
    const shared = networksOf(other).filter((each) => networksOf(requester).includes(each))
    const aliases = Object.entries(task.container?.aliases ?? {}).flatMap(([network, names]) =>
      shared.includes(network) ? names : [],
    )
    const isShortName = shared.length > 0 && own.toLowerCase() === `${labels?.[stackLabel]}_${name}`.toLowerCase()
    return isShortName || aliases.some((alias) => alias.toLowerCase() === name)
  }
  return (
    named(`${requester.spec.labels?.[stackLabel] ?? ''}_${name}`) ??
    named(name.split('.').reverse().join('_')) ??
    all.find(isNeighbour)
  )
}

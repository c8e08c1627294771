/** Translates the steps of a release into specs. An address that two services may not declare at once needs interim specs. Pure. */

import type { ServiceSpec } from '../spec/service.js'
import { awaiting, claimsOf, contest, lending, setAside, withOnlyRoutes, yielding } from '../traffic/handover.js'
import { routeKey } from '../traffic/http-route.js'
import { formatClaim } from '../traffic/port.js'
import type { ReleasePlanner } from './release-planner.js'
import type { FoundService, ServiceAction } from './release-run.js'

/**
 * The spec that a step writes. Undefined if it writes none.
 * @param current The service as the earlier steps have left it.
 */
export function specOfStep(
  planner: ReleasePlanner,
  step: ServiceAction,
  current: Pick<FoundService, 'spec' | 'ports'> | undefined,
): ServiceSpec | undefined {
  const { name } = step
  const yielded = (keepsRoutes: boolean): ServiceSpec | undefined => {
    const wanted = planner.wantedBesides(name).map((claims) => (keepsRoutes ? { ...claims, routes: [] } : claims))
    const held = current && claimsOf(current.spec, current.ports)
    return held && wanted.some((claims) => contest(held, claims)) ? yielding(current.spec, wanted) : undefined
  }
  const final = planner.specs.get(name)
  switch (step.type) {
    case 'write': {
      const spec = final && step.lends ? lending(final, planner.routesGivenBy(name)) : final
      if (spec === undefined || step.awaits === undefined) return spec
      return awaiting(spec, [
        ...step.awaits.routes.map((holder) => ({ ...planner.held(holder), published: [], bound: [] })),
        ...step.awaits.ports.map((holder) => ({ ...planner.held(holder), routes: [] })),
      ])
    }
    case 'switch':
      return final
    case 'yield':
      return yielded(step.keepsRoutes)
    case 'withdraw':
      return current && withdrawing(current, step.addresses)
    case 'stop':
      return current && setAside(planner.intent.sharesAddresses ? current.spec : (yielded(false) ?? current.spec))
    case 'retry':
      return current?.spec
    case 'restart':
      return planner.takeovers.find((each) => each.name === name)?.undo
    default:
      return undefined
  }
}

/** Unlike `yielding`, this publishes no port in place of a route, because the namespace may have none. */
function withdrawing({ spec, ports }: Pick<FoundService, 'spec' | 'ports'>, addresses: readonly string[]): ServiceSpec {
  const published = claimsOf(spec, ports).published.filter((claim) => addresses.includes(formatClaim(claim)))
  if (published.length > 0) return yielding(spec, [{ routes: addresses, published, bound: [], volumes: [] }])
  return withOnlyRoutes(spec, spec.routes?.filter((route) => !addresses.includes(routeKey(route))) ?? [])
}

/**
 * The `return-routes` step, which follows a failed release below the capability `servedRoutes`. There a service gives up its
 * routes before its successor has them.
 */

import { SkeinError } from '../../../base/errors.js'
import type { Workflow } from '../../../control/client/workflow.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { ReleasePlanner } from '../../../model/stacks/release-planner.js'
import { withRoutes } from '../../../model/traffic/handover.js'
import { routeKey } from '../../../model/traffic/http-route.js'

/** Adds the routes that the service gave up and that nobody has, because their successor was rolled back or never written. */
export async function withLostRoutes(
  flow: Workflow,
  planner: ReleasePlanner,
  spec: ServiceSpec,
): Promise<ServiceSpec | undefined> {
  const { items } = await flow.cluster.services.list({}, flow.call)
  const claimed = new Set(items.flatMap((service) => service.spec.routes?.map(routeKey) ?? []))
  const lost = planner.routesYieldedBy(spec.name).filter((route) => !claimed.has(routeKey(route)))
  if (lost.length === 0) return undefined
  const wider = withRoutes(spec, lost)
  if (wider !== undefined) return wider
  const message = `no service has ${lost.map(routeKey).join(', ')} now; to go back, deploy the earlier files`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'routes', reason: 'changed' })
}

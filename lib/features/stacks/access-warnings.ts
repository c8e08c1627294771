/**
 * Warns when a deploy removes a route's access rules (such as authentication), or publishes a port through which clients can
 * bypass them. Pure.
 */
import type { ServiceSpec } from '../../model/spec/service.js'
import { openPortWarnings } from '../../model/traffic/open-ports.js'
import { droppedGuardWarnings } from '../../model/traffic/route-guards.js'
import type { Remark } from '../../protocol/contract/waiting.js'
import type { DeployPlan } from './compose/deploy-plan.js'

/** A rollback names the rules that it removes in its own message. */
export function accessWarnings(
  { create, update }: DeployPlan<{ readonly spec: ServiceSpec }>,
  { isRollback }: { readonly isRollback?: boolean },
): readonly Remark[] {
  return [
    ...create.flatMap((spec) => openPortWarnings(undefined, spec)),
    ...update.flatMap(({ current, spec }) => openPortWarnings(current.spec, spec)),
    ...(isRollback ? [] : update.flatMap(({ current, spec }) => droppedGuardWarnings(current.spec, spec))),
  ].map((text) => ({ type: 'warning', about: 'network', text }))
}

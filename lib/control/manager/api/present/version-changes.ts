/** Lists the differences between a service's versions, with sensitive values redacted so that every role may read them. */

import { changedFields } from '../../../../model/spec/changed-fields.js'
import type { Service, ServiceSpec } from '../../../../model/spec/service.js'
import type { FieldChange } from '../../../../model/tasks/service-plan.js'
import { redactValues } from '../../../../model/tenants/hidden.js'
import { guardWarnings } from '../../../../model/traffic/route-guards.js'
import type { ServiceVersion } from '../../../../protocol/contract/rollouts.js'
import type { StoreView } from '../../../../protocol/store/view.js'
import { restoredSpec } from '../../../orchestrator/index.js'

/** @param versions Newest first. */
export function withChanges(view: StoreView, service: Service, versions: readonly ServiceVersion[]): readonly ServiceVersion[] {
  const specOf = ({ specVersion, isCurrent }: ServiceVersion): ServiceSpec =>
    (isCurrent ? undefined : view.spec(service.id, specVersion)?.source) ?? service.spec
  const isNoScale = ({ path }: FieldChange): boolean => path !== 'mode.replicas'
  return versions.map((version, at) => {
    const before = versions[at + 1]
    return {
      ...version,
      ...(before && { changes: presentChanges(specOf(before), specOf(version)).filter(isNoScale) }),
      ...(!version.isCurrent && onRollback(view, service, version.specVersion)),
    }
  })
}

function onRollback(
  view: StoreView,
  service: Service,
  to: number,
): Pick<ServiceVersion, 'changesOnRollback' | 'warningsOnRollback'> {
  const { spec } = restoredSpec(view, service, { to })
  // Warns of route access rules that the rollback would remove or change.
  const warnings = guardWarnings(service.spec, spec)
  return { changesOnRollback: presentChanges(service.spec, spec), ...(warnings.length > 0 && { warningsOnRollback: warnings }) }
}

/** Values come from the redacted specs. A change that only the real specs show keeps its path and has no values. */
function presentChanges(from: ServiceSpec, to: ServiceSpec): readonly FieldChange[] {
  const open = new Map(changedFields(redactValues(from), redactValues(to)).map((change) => [change.path, change]))
  return changedFields(from, to).map(({ path, type }) => open.get(path) ?? { path, type })
}

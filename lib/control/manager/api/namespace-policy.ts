/**
 * Enforces namespace isolation: rejects the settings of services, networks and builds that the cluster's admin has not allowed
 * for a namespace. The leader checks this before it asks any engine or registry. `tenant` is the namespace's record; `default`
 * has none, and is not isolated. Pure.
 */

import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import * as isolation from '../../../model/tenants/isolation.js'
import { checkEngineNetwork } from '../../../model/traffic/network.js'
import type { CheckedChange, ClosedSetting } from '../../../protocol/contract/namespaces.js'
import { confinedNamespaceOf } from '../../../protocol/contract/principal.js'
import { grantViolations } from '../../../protocol/store/resources/namespace/grants.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { CallContext } from './handlers.js'
import { checkEndStateQuotas } from './present/end-state.js'

/** @throws {SkeinError} ERR_SKEIN_NOT_ALLOWED */
export function rejectDisallowedSpec(view: StoreView, namespace: string, spec: ServiceSpec): void {
  isolation.rejectViolations(namespace, `service ${spec.name}`, violationsOf(view, namespace, spec))
}

/** @throws {SkeinError} ERR_SKEIN_NOT_ALLOWED */
export function rejectDisallowedBuild(view: StoreView, namespace: string, settings: { readonly image: string }): void {
  const tenant = view.namespace(namespace)
  if (tenant) isolation.rejectViolations(namespace, `build of ${settings.image}`, isolation.buildViolations(tenant, settings))
}

function violationsOf(view: StoreView, namespace: string, input: unknown): readonly isolation.PolicyViolation[] {
  const tenant = view.namespace(namespace)
  if (tenant === undefined) return []
  const { spec, resolved } = resolveServiceSpec(input)
  const was = view.serviceByName(spec.name, namespace)?.spec
  return [...isolation.specViolations(tenant, spec, resolved), ...isolation.callerViolations(tenant, spec, was)]
}

/**
 * Implements `namespaces.check`: lists the settings of a planned change that the namespace does not allow.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_OVER_QUOTA
 */
export function checkChange(
  view: StoreView,
  { namespace, principal }: CallContext,
  change: CheckedChange,
): readonly ClosedSetting[] {
  const tenant = view.namespace(namespace)
  const { services = [], networks = [], builds = [] } = change
  const of = (kind: ClosedSetting['kind'], name: string, violations: readonly isolation.PolicyViolation[]) =>
    violations.map((violation) => ({ kind, name, ...violation }))
  if (tenant === undefined) {
    const seesAll = confinedNamespaceOf(principal) === undefined
    return services.flatMap((spec) => of('service', spec.name, grantViolations(view, resolveServiceSpec(spec), { seesAll })))
  }
  const problems = [
    ...services.flatMap((spec) => of('service', spec.name, violationsOf(view, namespace, spec))),
    ...networks.flatMap(({ name, engine }) =>
      of('network', name, isolation.networkViolations(tenant, engine && checkEngineNetwork(engine))),
    ),
    ...builds.flatMap((settings) => of('build', settings.image, isolation.buildViolations(tenant, settings))),
  ]
  if (problems.length === 0) checkEndStateQuotas(view, tenant, change)
  return problems
}

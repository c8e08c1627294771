/** Refuses what a namespace may not use, before the leader asks any engine or registry about it. Pure. */

import type { CheckedChange, ClosedSetting } from '../../contract/namespaces.js'
import { checkEngineNetwork } from '../../model/network.js'
import { resolveServiceSpec } from '../../model/resolve-service.js'
import { sealingBytesMax } from '../../model/secret.js'
import type { ServiceSpec } from '../../model/service.js'
import * as wall from '../../model/wall.js'
import { growthOf, refuseGrowth } from '../../store/nouns/namespace/admit.js'
import { demandIn, demandNames } from '../../store/nouns/namespace/demand.js'
import { quotas, refuseOverQuota } from '../../store/nouns/namespace/quotas.js'
import type { View } from '../../store/view.js'

/** @throws {SkeinError} ERR_SKEIN_NOT_ALLOWED */
export function refuseClosedSpec(view: View, namespace: string, spec: ServiceSpec): void {
  wall.refuseObjections(namespace, `service ${spec.name}`, objectionsTo(view, namespace, spec))
}

/** @throws {SkeinError} ERR_SKEIN_NOT_ALLOWED */
export function refuseClosedBuild(view: View, namespace: string, settings: { readonly image: string }): void {
  const tenant = view.namespace(namespace)
  if (tenant) wall.refuseObjections(namespace, `build of ${settings.image}`, wall.objectionsToBuild(tenant, settings))
}

function objectionsTo(view: View, namespace: string, given: unknown): readonly wall.Objection[] {
  const tenant = view.namespace(namespace)
  if (tenant === undefined) return []
  const { spec, resolved } = resolveServiceSpec(given)
  const was = view.serviceByName(spec.name, namespace)?.spec
  return [...wall.objectionsToSpec(tenant, spec, resolved), ...wall.objectionsToCaller(tenant, spec, was)]
}

/** `namespaces.check`. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_OVER_QUOTA */
export function checkChange(view: View, namespace: string, change: CheckedChange): readonly ClosedSetting[] {
  const tenant = view.namespace(namespace)
  if (tenant === undefined) return []
  const { services = [], networks = [], builds = [] } = change
  const of = (kind: ClosedSetting['kind'], name: string, objections: readonly wall.Objection[]) =>
    objections.map((objection) => ({ kind, name, ...objection }))
  const problems = [
    ...services.flatMap((spec) => of('service', spec.name, objectionsTo(view, namespace, spec))),
    ...networks.flatMap(({ name, engine }) =>
      of('network', name, wall.objectionsToNetwork(tenant, engine && checkEngineNetwork(engine))),
    ),
    ...builds.flatMap((settings) => of('build', settings.image, wall.objectionsToBuild(tenant, settings))),
  ]
  if (problems.length > 0) return problems
  refuseDefinitions(view, namespace, change)
  const used = { ...demandIn(view, namespace) }
  for (const given of services) {
    const { spec, resolved } = resolveServiceSpec(given)
    const more = growthOf(view, tenant, view.serviceByName(spec.name, namespace)?.id, spec, resolved)
    refuseGrowth(view, namespace, `service ${spec.name}`, used, more)
    for (const name of demandNames) used[name] += more[name]
  }
  return []
}

function refuseDefinitions(view: View, namespace: string, { networks = [], secrets = [], configs = [] }: CheckedChange): void {
  const additions = [
    ['network', 'networks', networks.map(({ name }) => ({ name, more: 1 }))],
    ['secret', 'secrets', secrets.map(({ name }) => ({ name, more: 1 }))],
    ['config', 'configs', configs.map(({ name }) => ({ name, more: 1 }))],
    ['secret', 'secretBytes', secrets.map(({ name, sizeBytes }) => ({ name, more: sizeBytes + sealingBytesMax }))],
    ['config', 'configBytes', configs.map(({ name, sizeBytes }) => ({ name, more: sizeBytes }))],
  ] as const
  for (const [kind, quota, items] of additions) {
    let used = quotas[quota].used?.(view, namespace) ?? 0
    for (const { name, more } of items) {
      refuseOverQuota(view, namespace, quota, { subject: `${kind} ${name}`, used, more })
      used += more
    }
  }
}

/**
 * Fits a stack's specs to a cluster that is being upgraded. A file written for an earlier version of skein deploys as it did
 * then, without the keys that that version ignored. Keys are left out below the capabilities `containers`, `engineExtras`,
 * `routeOptions` and `routeRateLimits`. A spec that needs any other missing capability is rejected.
 */

import { SkeinError } from '../../../base/errors.js'
import type { Workflow } from '../../../control/client/workflow.js'
import { levelFor, supports } from '../../../model/capabilities.js'
import { findLevel } from '../../../model/level.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { levelOfSpec, newestFieldOf } from '../../../model/spec/spec-level.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import type { Route } from '../../../model/traffic/http-route.js'
import { isGuarded } from '../../../model/traffic/route-options.js'
import { omitUndefined } from '../compose/readers.js'

/** @param level The cluster's feature level. @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export async function downgradeSpecs(
  flow: Workflow,
  { routedByLabels }: Stack,
  current: readonly { readonly spec: ServiceSpec }[],
  specs: readonly ServiceSpec[],
  level: number,
): Promise<readonly ServiceSpec[]> {
  // Keep the specs unless a manager is known to hold the level back. A new cluster raises its level by itself, and a write waits
  // for that.
  const levelCheck = findLevel({ level }, (await flow.cluster.nodes.list(flow.call)).items)
  if (levelCheck.type !== 'stay' || levelCheck.because.every(({ why }) => why === 'unknown')) return specs
  const needing = (needed: number): string => `feature level ${needed}, and the cluster is at level ${level} (skein level show)`
  return specs.map((inputSpec) => {
    if (fitsLevel(inputSpec, level)) return inputSpec
    const before = current.find(({ spec }) => spec.name === inputSpec.name)?.spec
    const labelled = routedByLabels?.includes(inputSpec.name)
      ? withoutRouteOptions(inputSpec, level, before)
      : { spec: inputSpec, without: [] }
    const { spec, without: extras } = supports(level, 'engineExtras')
      ? { ...labelled, without: [] }
      : withoutEngineExtras(labelled.spec)
    const without = [...labelled.without, ...extras]
    if (fitsLevel(spec, level)) {
      flow.note('level', `${spec.name} is deployed without ${without.join(', ')}: that needs ${needing(levelOfSpec(inputSpec))}`)
      return spec
    }
    const {
      ports,
      update,
      rollback,
      dependsOn,
      task: { health, ...task },
      ...rest
    } = spec
    const older = { ...rest, task }
    const needs = needing(levelOfSpec(spec))
    // Only releases below level 3 ignored these keys. Dropping them from a newer file would deploy something else.
    const isNewerFile = !fitsLevel(spec, levelFor('containers'))
    if (isNewerFile || !fitsLevel(older, level)) {
      const message = `${spec.name} needs ${needs}, because of ${newestFieldOf(isNewerFile ? spec : older).path}; nothing was changed`
      throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'level', reason: 'upgrade-required' })
    }
    const dropped = { ports, healthcheck: health, update_config: update, rollback_config: rollback, depends_on: dependsOn }
    const keys = Object.entries(dropped).flatMap(([key, value]) => (value === undefined ? [] : [key]))
    flow.note('level', `${spec.name} is deployed without ${keys.join(', ')}: that needs ${needs}`)
    return older
  })
}

function fitsLevel(spec: ServiceSpec, level: number): boolean {
  return levelOfSpec(spec) <= level
}

/**
 * Reproduces how older versions converted Traefik labels. skein 0.4.0 made routes without options, and none for a service with an
 * access rule. skein 0.5.0 made none for a service with a rate limit, and rejected a deploy that would lose a route that way.
 */
function withoutRouteOptions(
  inputSpec: ServiceSpec,
  level: number,
  before: ServiceSpec | undefined,
): {
  readonly spec: ServiceSpec
  readonly without: readonly string[]
} {
  const { routes = [], ...spec } = inputSpec
  const isLimited = !supports(level, 'routeRateLimits') && routes.some(({ rateLimit }) => rateLimit !== undefined)
  if (isLimited && !before?.routes?.length) return { spec, without: ["routes, because Traefik's labels give them a rateLimit"] }
  if (isLimited || supports(level, 'routeOptions')) return { spec: inputSpec, without: [] }
  if (routes.some(isGuarded)) return { spec, without: ["routes, because Traefik's labels set access rules on them"] }
  const older = routes.map(({ host, path, port, stripPath, tls }) => omitUndefined({ host, path, port, stripPath, tls }))
  const options = new Set(routes.flatMap((route, at) => Object.keys(route).filter((key) => !(key in (older[at] as Route)))))
  return { spec: { ...spec, routes: older }, without: options.size === 0 ? [] : [`the route options ${[...options].join(', ')}`] }
}

/** The spec that release 0.4.0 made of the same file. That release reported tmpfs options and CDI names, and left them out. */
function withoutEngineExtras(spec: ServiceSpec): { readonly spec: ServiceSpec; readonly without: readonly string[] } {
  const without: string[] = []
  const mounts = spec.task.mounts?.map((mount) => {
    if (mount.type !== 'tmpfs' || mount.options === undefined) return mount
    const { options, ...plain } = mount
    without.push(`the tmpfs options ${options.join(',')} of ${mount.target}`)
    return plain
  })
  const { cdiDevices, ...container } = spec.task.container ?? {}
  if (cdiDevices !== undefined) without.push(`the CDI devices ${cdiDevices.join(', ')}`)
  const task = { ...spec.task, ...(mounts && { mounts }), ...(cdiDevices && { container: { devices: [], ...container } }) }
  return { spec: { ...spec, task }, without }
}

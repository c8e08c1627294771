/**
 * Resolves the references between the services of a Compose file (`depends_on`, `links` and placement affinities), detects
 * dependency cycles, and sorts services into start order.
 */

import { nearest } from '../../../../base/text/nearest.js'
import { dependencyConditions, dependencyCycle, namesAwaited } from '../../../../model/spec/order.js'
import type { Placement, ServiceSpec } from '../../../../model/spec/service.js'
import type { Place } from '../../../../model/stacks/note.js'
import { type Diagnostics, recordError, reportNoEffect, warnAt } from '../diagnostics.js'
import { readFlag, reportUnexpected, type YamlField } from '../fields.js'
import { knownDependencyKeys } from '../keys.js'
import { asField, choiceOf, fieldAt, mapOf, omitUndefined, recordOf } from '../readers.js'
import { valueBytes } from '../source/budget.js'
import { asMap } from '../source/merge.js'
import { isNothing } from '../source/source.js'

interface Dependency {
  /** The other service's name in the file. */
  readonly key: string
  readonly condition: (typeof dependencyConditions)[number]
  readonly isRequired: boolean
  readonly at: Place
}

interface Related {
  readonly key: string
  /** The name in the cluster. */
  readonly name: string
  readonly field: YamlField
  readonly declared: {
    readonly depends_on?: readonly Dependency[]
    readonly links?: readonly string[]
    readonly deploy?: { readonly placement?: Placement }
  }
}

/** The settings of a service that can be worked out only once all services of its stack have been read. */
export interface ServiceRelations {
  readonly dependsOn: NonNullable<ServiceSpec['dependsOn']>[number][]
  /** `deploy.placement`, with the names that the other services have in the cluster. */
  readonly placement?: Placement
  /** The names under which other services link to this one. */
  readonly aliases: string[]
  /** Another service waits until this one has completed. */
  isAwaited: boolean
}

/**
 * @composeKeys services.depends_on
 * - `condition`, `required`: These say which state of the dependency the service waits for, and whether the dependency is
 *   required.
 */
const readOptions = mapOf({ condition: choiceOf(...dependencyConditions), required: readFlag }, knownDependencyKeys)

export function readDependencies(field: YamlField, diagnostics: Diagnostics): readonly Dependency[] | undefined {
  const source = asMap(field.source)
  if (source === undefined) return reportUnexpected(field, 'a list or a map of services', diagnostics)
  return Object.entries(recordOf(asField)({ ...field, source }, diagnostics) ?? {}).map(([key, at]) => {
    const { condition = 'service_started', required = true } = isNothing(at.source) ? {} : readOptions(at, diagnostics)
    return { key, condition, isRequired: required, at }
  })
}

/** Adds its relations to each service. Rejects cycles, and reports dependencies that are not part of the deploy. */
export function withRelations<Service extends Related>(
  services: readonly Service[],
  diagnostics: Diagnostics,
): readonly (Service & ServiceRelations)[] {
  const names = new Map(services.map(({ key, name }) => [key, name]))
  const byKey = new Map<string, Service & ServiceRelations>(
    services.map((service) => [
      service.key,
      { ...service, ...placementOf(service, names, diagnostics), dependsOn: [], aliases: [], isAwaited: false },
    ]),
  )
  for (const { declared, dependsOn } of byKey.values()) {
    for (const link of declared.links ?? []) {
      const [key = '', alias = key] = link.split(':')
      byKey.get(key)?.aliases.push(alias)
    }
    for (const { key, condition, isRequired, at } of declared.depends_on ?? []) {
      const other = byKey.get(key)
      if (other !== undefined) {
        dependsOn.push({ service: other.name, condition, ...(!isRequired && { required: false }) })
        other.isAwaited ||= condition === 'service_completed_successfully'
      } else if (isRequired) {
        // The search for a similar name scans every service, so charge it to the budget that limits the work of parsing.
        diagnostics.budget.spend(valueBytes * byKey.size, at)
        const meant = nearest(key, [...byKey.keys()])
        reportNoEffect(
          at,
          `this deploy has no service ${key} to wait for${meant === undefined ? '' : `; did you mean \`${meant}\`?`}`,
          diagnostics,
        )
      }
    }
  }
  const cycle = cycleIn([...byKey.values()])
  const [first] = cycle
  if (first !== undefined) {
    const keys = cycle.map(({ key }) => key)
    const next = first.declared.depends_on?.find(({ key }) => key === keys[1])
    const at = next?.at ?? fieldAt(first.field, 'deploy', 'placement', 'x-skein-with')
    recordError(at, `dependency cycle: ${keys.join(' → ')}; remove one of these dependencies`, diagnostics)
  }
  return [...byKey.values()]
}

/**
 * Translates the service names in affinity (`with`) and anti-affinity (`apartFrom`) rules to their names in the cluster. A name
 * that the file does not define is kept, with a warning: it may be another stack's service.
 */
function placementOf(
  { declared, field }: Related,
  names: ReadonlyMap<string, string>,
  diagnostics: Diagnostics,
): Pick<ServiceRelations, 'placement'> {
  const placement = declared.deploy?.placement
  if (placement === undefined) return {}
  const named = (keys: readonly string[] | undefined, at: string) =>
    keys?.map((key) => {
      const message = `this deploy has no service ${key}, so it is read as a full name in the cluster`
      if (!names.has(key)) warnAt(fieldAt(field, 'deploy', 'placement', at), message, diagnostics)
      return names.get(key) ?? key
    })
  const rules = { with: named(placement.with, 'x-skein-with'), apartFrom: named(placement.apartFrom, 'x-skein-apart-from') }
  return { placement: { ...placement, ...omitUndefined(rules) } }
}

type Ordered = Pick<ServiceSpec, 'name' | 'dependsOn' | 'placement'>

/**
 * Sorts services after their dependencies (Kahn's algorithm), which include the services that they must be placed with. Services
 * that are in a cycle, or depend on one, are left out.
 */
export function inStartOrder<Service extends Ordered>(services: readonly Service[]): readonly Service[] {
  const dependents = new Map(services.map(({ name }) => [name, [] as Service[]]))
  const waiting = new Map(
    services.map((service) => [service, new Set(namesAwaited(service).filter((name) => dependents.has(name)))]),
  )
  for (const [service, names] of waiting) for (const name of names) dependents.get(name)?.push(service)
  const sorted = services.filter((service) => waiting.get(service)?.size === 0)
  for (const { name } of sorted) {
    for (const service of dependents.get(name) ?? []) {
      const names = waiting.get(service)
      if (names?.delete(name) && names.size === 0) sorted.push(service)
    }
  }
  return sorted
}

/** The services of one cycle, with the first repeated at the end. Empty if there is no cycle. */
function cycleIn<Service extends Ordered>(services: readonly Service[]): readonly Service[] {
  const sorted = new Set(inStartOrder(services))
  const stuck = new Map(services.filter((service) => !sorted.has(service)).map((service) => [service.name, service]))
  for (const name of stuck.keys()) {
    const cycle = dependencyCycle(name, (each) => namesAwaited(stuck.get(each)))
    if (cycle !== undefined) return cycle.flatMap((each) => stuck.get(each) ?? [])
  }
  return []
}

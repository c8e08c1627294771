/**
 * Start ordering: `dependsOn` and `preDeploy`, which must be satisfied before the tasks of a new version start, and the detection
 * of dependency cycles.
 */

/** The conditions that `dependsOn` can wait for, named as in Docker Compose. */
export const dependencyConditions = ['service_started', 'service_healthy', 'service_completed_successfully'] as const

/** Another service, and the state that it must reach before this service's tasks start. */
export interface Dependency {
  /** The other service's name. */
  readonly service: string
  /** What the other service must have reached, as in Compose. Default 'service_started'. */
  readonly condition?: (typeof dependencyConditions)[number]
  /** With false, a dependency that is missing or has failed is ignored. Default true. */
  readonly required?: boolean
}

/** A command that runs once with the new version's image, environment, secrets and networks, before its first replica. */
export interface PreDeploy {
  /** The program and its arguments. It runs with the new version's image, secrets and configs. */
  readonly command: readonly string[]
  /** Added to the service's environment. */
  readonly env?: Readonly<Record<string, string>>
  /** Milliseconds that the command may run. Default 300,000. */
  readonly timeoutMs?: number
}

export const defaultDependency = { condition: 'service_started', required: true } as const

export function resolveDependency(input: string | Dependency): Required<Dependency> {
  const dependency: Dependency = typeof input === 'string' ? { service: input } : input
  const { service, condition = defaultDependency.condition, required = defaultDependency.required } = dependency
  return { service, condition, required }
}

export interface DependentSpec {
  readonly name?: string
  readonly dependsOn?: readonly (string | Dependency)[]
  readonly placement?: { readonly with?: readonly string[] }
}

/** The services that must have tasks first. A task that runs with another service cannot be placed before that service. */
export function namesAwaited({ name, dependsOn = [], placement }: DependentSpec = {}): readonly string[] {
  // `checkPlacement` has a better message for a service that names itself.
  const partners = placement?.with?.filter((other) => other !== name) ?? []
  return [...dependsOn.map((each) => resolveDependency(each).service), ...partners]
}

/** The names on a cycle from `start` back to `start`, or undefined if there is none. */
export function dependencyCycle(
  start: string,
  dependenciesOf: (name: string) => readonly (string | Dependency)[] | undefined,
): readonly string[] | undefined {
  // A breadth-first search: iterating a map also visits the entries that are added meanwhile.
  const reachedFrom = new Map<string, string | undefined>([[start, undefined]])
  for (const name of reachedFrom.keys()) {
    for (const { service } of (dependenciesOf(name) ?? []).map(resolveDependency)) {
      if (!reachedFrom.has(service)) reachedFrom.set(service, name)
      if (service !== start) continue
      const cycle = [start]
      for (let at: string | undefined = name; at !== undefined; at = reachedFrom.get(at)) cycle.push(at)
      return cycle.reverse()
    }
  }
  return undefined
}

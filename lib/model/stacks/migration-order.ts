/**
 * Orders the steps of a release (one deploy of a stack) so that services are updated only after their migrations have succeeded.
 * A migration is a service that another awaits with `service_completed_successfully`. The start gate is the separate check that
 * delays a version's tasks until their dependencies are satisfied.
 *
 * A service's `action` is `write` (it gets a new spec), `keep`, `retry` (its unchanged spec is written again, which restarts it
 * if it has failed), `prune` (it is removed) or `leave` (it is ignored). `found` is the service before the release, if it
 * existed.
 */

import { isScheduled } from '../spec/migration.js'
import { resolveDependency } from '../spec/order.js'
import type { ServiceSpec } from '../spec/service.js'
import type { IntendedService, MigrationStep, ReleaseAction } from './release-run.js'

export class MigrationOrder {
  /** The services that the stack has after the release, each with its final spec. */
  readonly #services = new Map<string, IntendedService & { readonly spec: ServiceSpec }>()
  readonly #needs = new Map<string, ReadonlySet<string>>()
  readonly #blockers = new Map<string, ReadonlySet<string>>()
  readonly #holdsAll: boolean

  /** @param holds A detached deploy holds back only scheduled jobs, because scripts may read its other specs at once. */
  constructor(services: readonly IntendedService[], holds: 'all' | 'scheduled') {
    this.#holdsAll = holds === 'all'
    for (const service of services) {
      const spec = service.spec ?? service.found?.spec
      if (spec && service.action !== 'prune' && service.action !== 'leave') this.#services.set(service.name, { ...service, spec })
    }
  }

  /**
   * The same writes, each after the waits for its migrations, and otherwise in the given order.
   * @param writes The steps that write each service.
   * @param later The services that a later phase writes.
   */
  ordered(writes: ReadonlyMap<string, readonly ReleaseAction[]>, later: readonly string[]): readonly ReleaseAction[] {
    // A scheduled job has no rollout that could fail with its dependencies, so it is written once they have worked.
    const held = [...writes.keys()].filter((name) => this.#updatesBefore(name).length > 0)
    const dependencies = [...new Set(held.flatMap((name) => this.#updatesBefore(name)))]
    const first = this.#afterMigrations(new Map([...writes].map(([name, own]) => [name, held.includes(name) ? [] : own])), later)
    const wait: MigrationStep = { type: 'wait', until: 'converged', names: [], migration: { held, optional: [], dependencies } }
    return held.length === 0 ? first : [...first, wait, ...held.flatMap((name) => writes.get(name) ?? [])]
  }

  /** For a changed scheduled job, the changed services that it requires, itself or through others, except its migrations. */
  #updatesBefore(name: string): readonly string[] {
    const { found, action, spec } = this.#services.get(name) ?? {}
    if (found === undefined || action !== 'write' || !isScheduled(spec ?? {})) return []
    const reached = new Set([name])
    for (const each of reached)
      for (const { service, required } of this.#services.get(each)?.spec.dependsOn?.map(resolveDependency) ?? [])
        if (required) reached.add(service)
    return [...reached].filter((each) => {
      const other = this.#services.get(each)
      return other?.action === 'write' && !isScheduled(other.spec) && !this.#needsOf(name).has(each)
    })
  }

  #afterMigrations(writes: ReadonlyMap<string, readonly ReleaseAction[]>, later: readonly string[]): readonly ReleaseAction[] {
    const [actions, awaited] = [[] as ReleaseAction[], new Set<string>()]
    const pending = (name: string) => [...this.#blockersOf(name)].filter((each) => !awaited.has(each))
    // Each round writes the services that nothing blocks any more, and then waits for the next migrations.
    for (let left = [...writes.keys(), ...later]; ;) {
      const due = left.filter((name) => pending(name).length === 0)
      actions.push(...due.flatMap((name) => writes.get(name) ?? []))
      left = left.filter((name) => !due.includes(name))
      const held = left.filter((name) => this.#services.get(name)?.action === 'write')
      const names = [...new Set(held.flatMap(pending))].filter((name) => !left.includes(name) || pending(name).length === 0)
      // What is left are retries, which the start gate orders, or a cycle, which has no order.
      if (names.length === 0) return [...actions, ...left.flatMap((name) => writes.get(name) ?? [])]
      actions.push(...this.#wait(names, held))
      for (const name of names) awaited.add(name)
    }
  }

  /** The step that waits for the migrations `names` while the services `held` stay unchanged, with a note for the user. */
  #wait(names: readonly string[], held: readonly string[]): readonly ReleaseAction[] {
    const required = [...this.#services.values()].flatMap(({ spec }) => this.#awaitedBy(spec).filter((each) => each.required))
    const optional = names.filter((name) => !required.some(({ service }) => service === name))
    const wait: MigrationStep = { type: 'wait', until: 'converged', names, migration: { held, optional } }
    // An unchanged migration that is merely retried has usually succeeded long ago.
    const running = names.filter((name) => this.#services.get(name)?.action !== 'retry')
    const hint = `to stop and rerun it, use skein service restart ${running[0]}; to abandon this release, roll the stack back`
    const text = `waiting for the migration ${running.join(', ')} before updating ${held.join(', ')}; ${hint}`
    return running.length === 0 ? [wait] : [{ type: 'note', about: 'rollout', text }, wait]
  }

  /** The migrations that must succeed before the service is written. A new service waits behind its start gate instead. */
  #blockersOf(name: string): ReadonlySet<string> {
    return this.#memoised(this.#blockers, name, ({ found, spec }) => {
      const own = found && (this.#holdsAll || isScheduled(spec)) ? this.#needsOf(name) : []
      // It would pass its start gate with the old version of a service that is held back.
      const written = this.#holdsAll ? dependenciesOf(spec).filter((each) => this.#services.get(each)?.action === 'write') : []
      return [...own, ...written.flatMap((each) => [...this.#blockersOf(each)])]
    })
  }

  /** The migrations that the service awaits, itself or through its dependencies. */
  #needsOf(name: string): ReadonlySet<string> {
    return this.#memoised(this.#needs, name, ({ spec }) => [
      ...this.#awaitedBy(spec).map(({ service }) => service),
      ...dependenciesOf(spec).flatMap((each) => [...this.#needsOf(each)]),
    ])
  }

  #awaitedBy({ dependsOn = [] }: ServiceSpec) {
    return dependsOn.map(resolveDependency).filter(({ service, condition }) => {
      const other = this.#services.get(service)
      return condition === 'service_completed_successfully' && other !== undefined && !isScheduled(other.spec)
    })
  }

  #memoised(
    known: Map<string, ReadonlySet<string>>,
    name: string,
    compute: (service: IntendedService & { readonly spec: ServiceSpec }) => readonly string[],
  ): ReadonlySet<string> {
    const service = this.#services.get(name)
    if (service !== undefined && !known.has(name)) {
      // The empty entry ends a cycle.
      known.set(name, new Set())
      known.set(name, new Set(compute(service)))
    }
    return known.get(name) ?? new Set()
  }
}

export function dependenciesOf(spec: ServiceSpec | undefined): readonly string[] {
  return spec?.dependsOn?.map((each) => resolveDependency(each).service) ?? []
}

/**
 * Writes the services of a deploy and waits for them. A route or port moves to another service only once that service works, and
 * nothing is pruned before all services work.
 */

import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { followAll, throwFirstFailure } from '../../cli/progress.js'
import type { Session } from '../../cli/session.js'
import type { Service } from '../../contract/service-state.js'
import { type Claims, claimsOf, contest, excludes, yielding } from '../../model/handover.js'
import { resolveDependency } from '../../model/order.js'
import { isScaledOrRelabelled, type ServiceSpec } from '../../model/service.js'
import { goalAfter, type ServiceGoal } from '../follow/goals.js'
import type { ServiceOutcomes } from '../waiting/service-outcomes.js'
import type { PreparedDeploy } from './prepare.js'
import { removeInOrder, waitUntilEnded } from './remove.js'

export type ServiceStep = 'created' | 'updated' | 'unchanged' | 'removed'

/** Starting a stopped service again has its own deadline, because `--timeout` may be used up. */
const restoreWithinMs = 5_000

export class StackServices {
  readonly #session: Session
  readonly #plan: PreparedDeploy['services']
  readonly #outcomes: ServiceOutcomes
  readonly #done: Readonly<Record<ServiceStep, string[]>>
  /** All specs of the files, in the order in which they are written. */
  readonly #specs: readonly ServiceSpec[]
  /** The specs that differ from the cluster's, by name. */
  readonly #changes: ReadonlyMap<string, { readonly spec: ServiceSpec; readonly claims: Claims }>
  /** The services that exist, by name, as last read or written. */
  readonly #current: Map<string, Service>
  /** The names whose final spec is written. */
  readonly #complete = new Set<string>()
  /** Pruned services that were stopped early. */
  readonly #stopped: Service[] = []

  constructor(
    session: Session,
    { stack, services: plan }: PreparedDeploy,
    outcomes: ServiceOutcomes,
    done: Record<ServiceStep, string[]>,
  ) {
    this.#session = session
    this.#plan = plan
    this.#outcomes = outcomes
    this.#done = done
    this.#specs = serversFirst(stack.services, plan)
    const changed = [...plan.create, ...plan.update.map(({ spec }) => spec)]
    this.#changes = new Map(changed.map((spec) => [spec.name, { spec, claims: claimsOf(spec) }]))
    const existing = [...plan.update.map(({ current }) => current), ...plan.unchanged, ...plan.remove]
    this.#current = new Map(existing.map((service) => [service.name, service]))
  }

  /** Resolves with a line for each service that was waited for. @param guarded Wraps each series of writes. */
  async deploy(detach: boolean, guarded: (writes: () => Promise<void>) => Promise<void>): Promise<readonly string[]> {
    const { update, unchanged, remove } = this.#plan
    const waits = !detach || remove.length > 0
    if (detach && waits) this.#session.output.say('--prune waits until the services work, because only then is anything removed')
    const givers = update.map(({ current }) => current).filter((service) => this.#isInTheWay(service))
    // A service that others depend on must be written before them.
    const late = waits ? givers.filter(({ name }) => !this.#isDependency(name)) : []
    const blockers = remove.filter((service) => this.#isInTheWay(service))
    const ended: string[] = []
    let lines: readonly string[] = []
    try {
      await guarded(async () => {
        await this.#stopExcluded()
        await this.#release(givers.filter((service) => !late.includes(service)))
        const names = this.#specs.map(({ name }) => name).filter((name) => !late.some((service) => service.name === name))
        await this.#write(names, [...late, ...blockers.filter((service) => !this.#stopped.includes(service))])
        for (const { name } of unchanged) this.#outcomes.add(this.#current.get(name) as Service)
        this.#done.unchanged.push(...unchanged.map(({ name }) => name))
      })
      if (waits) lines = await this.#outcomes.wait((service) => goalBeside([...remove, ...late], service))
      refuseUntriedSuccessor(this.#outcomes.services, remove)
    } catch (error) {
      await this.#session.repairing(() => this.#keepOld([...remove, ...late]))
      throw error
    }
    if (late.length + blockers.length > 0) {
      await guarded(async () => {
        for (const service of this.#outcomes.services) this.#current.set(service.name, service)
        await this.#takeOver([...blockers, ...late])
        // The removed services are not waited for here, because a port or route that has not moved yet serves nobody meanwhile.
        await this.#remove(blockers, true)
        await this.#release(late)
        await this.#write(
          this.#specs.map(({ name }) => name).filter((name) => this.#isIncomplete(name)),
          [],
        )
      })
      lines = await this.#outcomes.wait()
      if (!detach) ended.push(...(await waitUntilEnded(this.#session, blockers)))
    }
    ended.push(
      ...(await this.#remove(
        remove.filter((service) => !blockers.includes(service)),
        detach,
      )),
    )
    return [...lines, ...ended]
  }

  #isIncomplete(name: string): boolean {
    return this.#changes.has(name) && !this.#complete.has(name)
  }

  #isDependency(name: string): boolean {
    return this.#specs.some(({ dependsOn = [] }) => dependsOn.some((each) => resolveDependency(each).service === name))
  }

  /** What the changed services other than this one want. */
  #wantedBesides(name: string): readonly Claims[] {
    return [...this.#changes].flatMap(([other, { claims }]) => (other === name ? [] : [claims]))
  }

  #isInTheWay({ name, spec, ports }: Service): boolean {
    if (ports === undefined) return false
    const held = claimsOf(spec, ports)
    return this.#wantedBesides(name).some((wanted) => contest(held, wanted))
  }

  /** Dependencies come first. Otherwise a service would meet the old version of its dependency, or that version's failure. */
  async #write(names: readonly string[], holders: readonly Service[]): Promise<void> {
    const held = holders.map(({ spec, ports }) => claimsOf(spec, ports))
    for (const name of names) {
      const [change, current] = [this.#changes.get(name), this.#current.get(name)]
      if (change === undefined) {
        if (current !== undefined && needsRetry(current, this.#plan)) await this.#put(current.spec)
        continue
      }
      const isWhole = !held.some((claims) => contest(claims, change.claims))
      this.#outcomes.add(await this.#put(isWhole ? change.spec : yielding(change.spec, held)))
      if (isWhole) this.#complete.add(name)
      const step = this.#done[this.#plan.create.includes(change.spec) ? 'created' : 'updated']
      if (!step.includes(name)) step.push(name)
    }
  }

  /** Moves routes and ports without a gap. Two writes move them below level 5, to a service that also gives, or with a change of its tasks. */
  async #takeOver(holders: readonly Service[]): Promise<void> {
    const [cluster, { call }] = [await this.#session.cluster(), this.#session]
    if (((await cluster.clusterStatus(call)).level ?? 1) < 5) return
    const names = holders.map(({ name }) => name).filter((name) => this.#current.has(name))
    for (const [name, { spec }] of this.#changes) {
      const current = this.#current.get(name)
      if (current === undefined || names.includes(name) || !this.#isIncomplete(name)) continue
      const written = await cluster.services
        .replace(current.id, spec, current.version, { ...call, takeFrom: names })
        .catch((error: unknown) => {
          if (isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.what === 'takeFrom') return undefined
          throw error
        })
      if (written === undefined) continue
      this.#current.set(name, written)
      this.#outcomes.add(written)
      this.#complete.add(name)
    }
    for (const name of names) this.#current.set(name, await cluster.services.get(name, call))
  }

  /** Gives up routes and ports in a write of its own. A rollback of the service then does not ask for them back. */
  async #release(givers: readonly Service[]): Promise<void> {
    for (const { name, spec } of givers) await this.#put(yielding(spec, this.#wantedBesides(name)))
  }

  async #put(spec: ServiceSpec): Promise<Service> {
    const { services } = await this.#session.cluster()
    const [current, { call }] = [this.#current.get(spec.name), this.#session]
    const written = await (current ? services.replace(current.id, spec, current.version, call) : services.create(spec, call))
    this.#current.set(spec.name, written)
    return written
  }

  async #remove(services: readonly Service[], detach: boolean): Promise<readonly string[]> {
    const left = services.filter(({ name }) => this.#current.has(name))
    return await removeInOrder(this.#session, left, { detach }, (name) => this.#done.removed.push(name))
  }

  /** A pruned service whose successor needs its node's port or its volume is scaled to zero first. It keeps its history. */
  async #stopExcluded(): Promise<void> {
    for (const service of this.#plan.remove) {
      const successors = this.#successorsOf(service)
      if (successors.length === 0) continue
      const { id, name, spec } = service
      this.#session.output.say(`${name} is stopped first, because ${successors.join(', ')} needs its port or its volume`)
      this.#stopped.push(service)
      if (spec.mode === 'global') {
        // A global service cannot be scaled. It is created again if the deploy fails.
        await this.#remove([service], false)
        this.#current.delete(name)
        continue
      }
      await this.#put({ ...yielding(spec, this.#wantedBesides(name)), mode: { replicas: 0 } })
      const goal = { type: 'converged', service: id } as const
      throwFirstFailure(this.#session, await followAll(this.#session, [{ name, goal }]))
    }
  }

  /** The changed services that cannot run beside this pruned service. Those that share its volume already are none. */
  #successorsOf({ spec, ports }: Service): readonly string[] {
    if (spec.mode?.job !== undefined) return []
    const held = claimsOf(spec, ports)
    return [...this.#changes].flatMap(([name, { spec: next, claims }]) => {
      const before = this.#plan.update.find(({ current }) => current.name === name)?.current.spec
      const isNew = before === undefined || !excludes(held, claimsOf(before))
      return next.mode?.job === undefined && isNew && excludes(held, claims) ? [name] : []
    })
  }

  /** After a failure, says what stays as it was, and starts the stopped services again in place of their failed successors. */
  async #keepOld(kept: readonly Service[]): Promise<void> {
    const { output } = this.#session
    const names = kept.filter((service) => !this.#stopped.includes(service)).map(({ name }) => name)
    if (names.length > 0) output.say(`${names.join(', ')}: left as before, with all ports and routes, until a deploy succeeds`)
    for (const service of this.#stopped) {
      const words = await this.#restore(service).catch((error: unknown) => `stays stopped: ${messageOf(error)}`)
      output.say(`${service.name} ${words}`)
    }
  }

  async #restore(service: Service): Promise<string> {
    const { services } = await this.#session.cluster()
    const call = { deadlineMs: restoreWithinMs }
    const successors = this.#successorsOf(service)
    const hasFailed = (name: string): boolean => !this.#complete.has(name) || this.#outcomes.outcomeOf(name)?.error !== undefined
    if (!successors.every(hasFailed)) return `stays stopped, because ${successors.join(', ')} has taken its place`
    // Two writers would corrupt a volume, and only a rollback takes it from a service that has existed before.
    const holder = successors.find(
      (name) =>
        this.#done.updated.includes(name) && !isSkeinError(this.#outcomes.outcomeOf(name)?.error, 'ERR_SKEIN_ROLLED_BACK'),
    )
    if (holder !== undefined)
      return `stays stopped, because ${holder} still has its port or its volume; to go back, deploy the earlier files`
    for (const name of successors.filter((each) => this.#done.created.includes(each))) {
      await services.remove(name, { wait: true })
      this.#done.created.splice(this.#done.created.indexOf(name), 1)
      this.#session.output.say(`${name} is removed again`)
    }
    if (this.#current.has(service.name)) await services.update(service.id, () => service.spec, call)
    else await services.create(service.spec, call)
    this.#done.removed.splice(0, Number.POSITIVE_INFINITY, ...this.#done.removed.filter((name) => name !== service.name))
    return 'starts again'
  }
}

/** A deploy also retries unchanged services that have failed. Writing the same spec again triggers that. */
function needsRetry({ running, desired, rollout }: Service, { create, update }: PreparedDeploy['services']): boolean {
  if (rollout?.phase !== 'paused') return running < desired || rollout?.phase === 'rolled-back'
  // A deploy that changes only labels or replicas resumes no rollout, also not that of another service.
  return (
    create.length > 0 || update.length === 0 || !update.every(({ current, spec }) => isScaledOrRelabelled(current.spec, spec))
  )
}

/** A service that is newer than a service that gives way may be its successor, and so must pass its whole trial. */
function goalBeside(old: readonly Service[], service: Service): ServiceGoal {
  const isNewer = old.some(({ createdAt }) => createdAt < service.createdAt)
  return { ...goalAfter('deploy', service), ...(isNewer && { awaitsProof: true }) }
}

/** A global service that suits no node converges without a task. It must not take the place of an older service. */
function refuseUntriedSuccessor(services: readonly Service[], pruned: readonly Service[]): void {
  for (const { name, spec, desired, createdAt, why = 'no node suits it' } of services) {
    const older = pruned.find((service) => service.createdAt < createdAt)
    if (spec.mode !== 'global' || desired > 0 || older === undefined) continue
    const words = `${name} runs nowhere, so nothing is pruned: ${why}; mend its placement, or run skein service rm ${older.name}`
    throw new SkeinError('ERR_SKEIN_NOT_CONVERGED', words, { service: name, running: 0, desired })
  }
}

/** A process gets SKEIN_SVC_ variables only for services that exist. A new service waits for new dependencies by itself. */
function serversFirst(specs: readonly ServiceSpec[], { create, update }: PreparedDeploy['services']): readonly ServiceSpec[] {
  if (specs.every(({ task }) => task.image !== undefined)) return specs
  const updated = new Set(update.map(({ spec }) => spec.name))
  const first = create.filter(
    ({ ports, dependsOn }) =>
      ports?.length && !dependsOn?.some((each) => updated.has(typeof each === 'string' ? each : each.service)),
  )
  return [...first, ...specs.filter(({ name }) => !first.some((each) => each.name === name))]
}

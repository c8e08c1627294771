/**
 * Writes the services of a deploy and waits for them. A route or port moves to another service only once that service works, and
 * nothing is pruned before all services work.
 */

import { isDeepStrictEqual } from 'node:util'
import { isOneOf, isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import { goalAfter, type ServiceGoal } from '../../../control/client/follow/goals.js'
import { reachAll, timeoutCodes } from '../../../control/client/waiting/goals.js'
import type { ServiceOutcomes } from '../../../control/client/waiting/service-outcomes.js'
import type { Workflow } from '../../../control/client/workflow.js'
import { isContainer } from '../../../model/nodes/driver-abilities.js'
import { resolveDependency } from '../../../model/spec/order.js'
import { isScaledOrRelabelled, type ServiceSpec } from '../../../model/spec/service.js'
import { isUnderWay } from '../../../model/tasks/rollout.js'
import {
  awaiting,
  type Claims,
  claimsOf,
  contest,
  excludes,
  givesGuard,
  isSetAside,
  lending,
  routesWanted,
  setAside,
  withRoutes,
  yielding,
} from '../../../model/traffic/handover.js'
import { routeKey } from '../../../model/traffic/http-route.js'
import type { Call } from '../../../protocol/contract/call.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { StackEvent } from '../../../protocol/contract/stacks.js'
import type { GoalOutcome } from '../../../protocol/contract/waiting.js'
import type { DeployRecord } from './deploy-record.js'
import { isOutdated, isOvertaken } from './place.js'
import type { PreparedDeploy } from './prepare.js'
import { removeInOrder, waitUntilEnded } from './remove.js'
import { sendFiles } from './stack-files.js'

/** Starting a stopped service again has its own deadline, because the deadline of the deploy may be used up. */
const restoreWithinMs = 5_000

export class ServiceWriter {
  readonly #flow: Workflow<StackEvent>
  readonly #plan: PreparedDeploy['services']
  readonly #files: PreparedDeploy['files']
  readonly #outcomes: ServiceOutcomes
  readonly #record: DeployRecord
  /** All specs of the files, in the order in which they are written. */
  readonly #specs: readonly ServiceSpec[]
  /** The specs that differ from the cluster's, by name. */
  readonly #changes: ReadonlyMap<string, ServiceSpec>
  readonly #claims = new Map<ServiceSpec, Claims>()
  /** The services that exist, by name, as last read or written. */
  readonly #current: Map<string, Service>
  /** The names whose final spec is written. */
  readonly #complete = new Set<string>()
  /** The names that this deploy has created, or may have: a write can succeed after its deadline. */
  readonly #created = new Set<string>()
  /** Pruned services that were stopped early. */
  readonly #stopped: Service[] = []

  constructor(flow: Workflow<StackEvent>, { stack, services: plan, files }: PreparedDeploy, record: DeployRecord) {
    this.#flow = flow
    this.#plan = plan
    this.#files = files
    this.#outcomes = record.outcomes
    this.#record = record
    this.#specs = serversFirst(stack.services, plan)
    const changed = [...plan.create, ...plan.update.map(({ spec }) => spec)]
    this.#changes = new Map(changed.map((spec) => [spec.name, spec]))
    const existing = [...plan.update.map(({ current }) => current), ...plan.unchanged, ...plan.remove]
    this.#current = new Map(existing.map((service) => [service.name, service]))
  }

  async deploy({ wait }: { readonly wait: boolean }): Promise<void> {
    const { update, unchanged, remove } = this.#plan
    if (!wait && remove.length > 0)
      this.#flow.note('prune', 'prune waits until the services work, because only then is anything removed')
    const givers = update.map(({ current }) => current).filter((service) => this.#isInTheWay(service))
    const guarding = givers.filter(({ name, spec }) =>
      givesGuard(spec, this.#changes.get(name) ?? spec, this.#wantedBesides(name)),
    )
    const movesGuard = guarding.length > 0
    if (!wait && movesGuard) this.#flow.note('handover', 'the deploy waits, because a guarded route moves to another service')
    const waits = wait || remove.length > 0 || movesGuard
    // A service that others depend on must be written before them.
    const late = waits ? givers.filter(({ name }) => !this.#isDependency(name)) : []
    const lenders = guarding.filter((service) => !late.includes(service))
    const holders = [...late, ...lenders]
    const early = givers.filter((service) => !holders.includes(service))
    const blockers = remove.filter((service) => this.#isInTheWay(service))
    const { ended, release } = this.#record
    try {
      await this.#record.writing(async () => {
        await this.#stopExcluded()
        await this.#release(early)
        await this.#releasePorts(lenders)
        const names = this.#specs.map(({ name }) => name).filter((name) => !late.some((service) => service.name === name))
        await this.#write(names, [
          ...late,
          ...this.#latest(lenders),
          ...blockers.filter((service) => !this.#stopped.includes(service)),
        ])
        for (const { name } of unchanged) this.#outcomes.add(this.#current.get(name) as Service)
        this.#record.unchanged.push(...unchanged.map(({ name }) => name))
      })
      if (waits) await release.rest(remove.length + holders.length > 0 ? 'partial' : 'written')
      if (waits) await this.#outcomes.wait((service) => goalBeside([...remove, ...holders], service))
      refuseUntriedSuccessor(this.#outcomes.services, remove)
    } catch (error) {
      await this.#keepOld([...remove, ...late])
      for (const giver of early)
        await this.#returnRoutes(giver).catch((cause: unknown) =>
          this.#flow.note('handover', `${giver.name} did not get its routes back: ${messageOf(cause)}`),
        )
      throw error
    }
    if (holders.length + blockers.length > 0) {
      await this.#record.writing(async () => {
        for (const service of this.#outcomes.services) this.#current.set(service.name, service)
        await this.#takeOver([...blockers, ...holders])
        // The removed services are not waited for here, because a port or route that has not moved yet serves nobody meanwhile.
        await this.#remove(blockers, { wait: false })
        await this.#release([...late, ...this.#latest(lenders)])
        await this.#write(
          this.#specs.map(({ name }) => name).filter((name) => this.#isIncomplete(name)),
          [],
        )
      })
      await release.rest(remove.length > blockers.length ? 'partial' : 'written')
      await this.#outcomes.wait()
      if (wait) ended.push(...(await waitUntilEnded(this.#flow, blockers)))
    }
    const others = remove.filter((service) => !blockers.includes(service))
    ended.push(...(await this.#remove(others, { wait })))
  }

  /** Each answer costs a validation of the spec, and most deploys ask for none. */
  #claimsOf(spec: ServiceSpec): Claims {
    const claims = this.#claims.get(spec) ?? claimsOf(spec)
    this.#claims.set(spec, claims)
    return claims
  }

  #latest(services: readonly Service[]): readonly Service[] {
    return services.map((service) => this.#current.get(service.name) ?? service)
  }

  #isIncomplete(name: string): boolean {
    return this.#changes.has(name) && !this.#complete.has(name)
  }

  #isDependency(name: string): boolean {
    return this.#specs.some(({ dependsOn = [] }) => dependsOn.some((each) => resolveDependency(each).service === name))
  }

  /** What the changed services other than this one want. */
  #wantedBesides(name: string): readonly Claims[] {
    return [...this.#changes].flatMap(([other, spec]) => (other === name ? [] : [this.#claimsOf(spec)]))
  }

  #isInTheWay({ name, spec, ports }: Service): boolean {
    if (ports === undefined) return false
    const held = claimsOf(spec, ports)
    return this.#wantedBesides(name).some((wanted) => contest(held, wanted))
  }

  /** Dependencies come first. Otherwise a service would meet the old version of its dependency, or that version's failure. */
  async #write(names: readonly string[], holders: readonly Service[], takeFrom?: readonly string[]): Promise<void> {
    const allHeld = holders.map(({ spec, ports }) => claimsOf(spec, ports))
    for (const name of names) {
      const [spec, current] = [this.#changes.get(name), this.#current.get(name)]
      if (spec === undefined) {
        if (current !== undefined && needsRetry(current, this.#plan)) await this.#retry(current)
        continue
      }
      // Another deploy of the same files may have ended their reservation meanwhile.
      const uploads = this.#files.uploads.filter(({ service }) => service === name)
      await sendFiles(this.#flow, uploads)
      const own = holders.find((holder) => holder.name === name)
      const held = allHeld.filter((_, at) => holders[at] !== own)
      const next = own ? lending(spec, routesWanted(own.spec, this.#wantedBesides(name))) : spec
      const isFree = !held.some((claims) => contest(claims, this.#claimsOf(spec)))
      this.#outcomes.add(await this.#put(isFree ? next : awaiting(next, held), takeFrom))
      if (isFree && own === undefined) this.#complete.add(name)
      this.#record.add('service', this.#plan.create.includes(spec) ? 'create' : 'update', name)
    }
  }

  /** Moves routes and ports without a gap. Two writes move them below level 5, to a service that also gives, or with a change of its tasks. */
  async #takeOver(holders: readonly Service[]): Promise<void> {
    const { cluster } = this.#flow
    if (((await cluster.clusterStatus(this.#flow.call)).level ?? 1) < 5) return
    const givers = holders.map(({ name }) => name).filter((name) => this.#current.has(name))
    for (const name of this.#changes.keys()) {
      if (!this.#current.has(name) || givers.includes(name) || !this.#isIncomplete(name)) continue
      await this.#write([name], [], givers).catch((error: unknown) => {
        if (!isSkeinError(error, 'ERR_SKEIN_PRECONDITION') || error.detail.what !== 'takeFrom') throw error
      })
    }
    for (const name of givers) this.#current.set(name, await cluster.services.get(name, this.#flow.call))
  }

  /** Gives up routes and ports in a write of its own. A rollback of the service then does not ask for them back. */
  async #release(givers: readonly Service[]): Promise<void> {
    for (const { name, spec } of givers) await this.#put(yielding(spec, this.#wantedBesides(name)))
  }

  /** Like `#release`, for services that keep their routes until the successor works. */
  async #releasePorts(lenders: readonly Service[]): Promise<void> {
    for (const { name, spec, ports } of lenders) {
      const wanted = this.#wantedBesides(name).map((claims) => ({ ...claims, routes: [] }))
      if (wanted.some((claims) => contest(claimsOf(spec, ports), claims))) await this.#put(yielding(spec, wanted))
    }
  }

  /** After a failure, returns the released routes that no service has, because their successor was rolled back or never written. */
  async #returnRoutes({ id, name, spec: before }: Service): Promise<void> {
    const released = routesWanted(before, this.#wantedBesides(name))
    if (released.length === 0) return
    const { services } = this.#flow.cluster
    const call = { deadlineMs: restoreWithinMs }
    const { items } = await services.list({}, call)
    const held = new Set(items.flatMap(({ spec }) => spec.routes?.map(routeKey) ?? []))
    const lost = released.filter((route) => !held.has(routeKey(route)))
    const giver = items.find((service) => service.id === id)
    if (lost.length === 0 || giver === undefined) return
    const spec = withRoutes(giver.spec, lost)
    const keys = lost.map(routeKey).join(', ')
    if (spec === undefined) return this.#flow.note('handover', `no service has ${keys} now; to go back, deploy the earlier files`)
    await this.#undo(call, (fenced) => services.replace(id, spec, giver.version, fenced))
    this.#flow.note('handover', `${name} has ${keys} again, until a deploy succeeds`)
  }

  /** The options for a write of this service. */
  #claim(name: string): Promise<Call> {
    const stopped = this.#stopped.find((service) => service.name === name)
    return this.#record.release.claim(this.#flow.call, stopped && [name, ...this.#successorsOf(stopped)])
  }

  /** A later deploy with the same spec retries the service itself. */
  async #retry({ spec }: Service): Promise<void> {
    await this.#put(spec).catch((error: unknown) => {
      if (!isOvertaken(error) || this.#record.release.number !== undefined) throw error
    })
  }

  async #put(spec: ServiceSpec, takeFrom?: readonly string[]): Promise<Service> {
    const call = await this.#claim(spec.name)
    const { services } = this.#flow.cluster
    const current = this.#current.get(spec.name)
    let written = await (current
      ? this.#replace(current, spec, { ...call, ...(takeFrom && { takeFrom }) })
      : this.#create(spec, call))
    // A rollback restores what has run before, and must not wait for a promotion.
    const isCanary = written.specVersion !== current?.specVersion && written.rollout?.canary?.state === 'starting'
    if (isCanary && this.#record.rollbackTo !== undefined) written = await services.promoteRollout(written.id, call)
    this.#current.set(spec.name, written)
    return written
  }

  /** The rollback of an earlier deploy's failed version must not refuse the deploy that brings the fix. */
  async #replace(current: Service, spec: ServiceSpec, call: Call): Promise<Service> {
    const { services } = this.#flow.cluster
    return await services.replace(current.id, spec, current.version, call).catch(async (error: unknown) => {
      if (!isOutdated(error) || !isUnderWay(current.rollout) || this.#record.has('update', current.name)) throw error
      const { version, previous, rollout } = await services.get(current.id, this.#flow.call)
      const isRolledBack = rollout?.phase === 'rolling-back' || rollout?.phase === 'rolled-back'
      if (!isRolledBack || !isDeepStrictEqual(previous, current.spec)) throw error
      return await services.replace(current.id, spec, version, call)
    })
  }

  async #create(spec: ServiceSpec, call: Call): Promise<Service> {
    this.#created.add(spec.name)
    return await this.#flow.cluster.services.create(spec, call).catch((error: unknown) => {
      if (!isOneOf(error, [...timeoutCodes, 'ERR_SKEIN_ABORTED'])) this.#created.delete(spec.name)
      throw error
    })
  }

  async #remove(services: readonly Service[], o: { readonly wait: boolean }): Promise<readonly GoalOutcome[]> {
    const left = services.filter(({ name }) => this.#current.has(name))
    const claim = ({ name }: Service) => this.#claim(name)
    return await removeInOrder(this.#flow, left, { ...o, claim }, (name) => this.#record.add('service', 'remove', name))
  }

  /** A pruned service whose successor needs its node's port or its volume is scaled to zero first. It keeps its history. */
  async #stopExcluded(): Promise<void> {
    for (const service of this.#plan.remove) {
      const successors = this.#successorsOf(service)
      if (successors.length === 0) continue
      const { id, name, spec } = service
      this.#flow.note('handover', `${name} is stopped first, because ${successors.join(', ')} needs its port or its volume`)
      this.#stopped.push(service)
      if (spec.mode === 'global') {
        // A global service cannot be scaled. It is created again if the deploy fails.
        await this.#remove([service], { wait: true })
        this.#current.delete(name)
        continue
      }
      await this.#put(setAside(yielding(spec, this.#wantedBesides(name))))
      const goal = { type: 'converged', service: id } as const
      await reachAll(this.#flow, [{ name, goal }])
    }
  }

  /** The changed services that cannot run beside this pruned service. Those that share its volume already are none. */
  #successorsOf({ spec, ports }: Service): readonly string[] {
    if (spec.mode?.job !== undefined) return []
    const held = claimsOf(spec, ports)
    return [...this.#changes].flatMap(([name, next]) => {
      const before = this.#plan.update.find(({ current }) => current.name === name)?.current.spec
      const isNew = before === undefined || isSetAside(before) || !excludes(held, claimsOf(before))
      return next.mode?.job === undefined && isNew && excludes(held, this.#claimsOf(next)) ? [name] : []
    })
  }

  /** After a failure, says what stays as it was, and starts the stopped services again in place of their failed successors. */
  async #keepOld(kept: readonly Service[]): Promise<void> {
    const flow = this.#flow
    const names = kept.filter((service) => !this.#stopped.includes(service)).map(({ name }) => name)
    if (names.length > 0)
      flow.note('handover', `${names.join(', ')}: left as before, with all ports and routes, until a deploy succeeds`)
    if (this.#stopped.length === 0) return
    flow.emit({ type: 'restoring' })
    for (const service of this.#stopped) {
      const words = await this.#restore(service).catch((error: unknown) => `stays stopped: ${messageOf(error)}`)
      flow.note('handover', `${service.name} ${words}`)
    }
    flow.emit({ type: 'restored' })
  }

  async #restore(service: Service): Promise<string> {
    const { services } = this.#flow.cluster
    const successors = this.#successorsOf(service)
    // The deploy may end before the wait begins. The successor has no outcome then, and has proven nothing.
    const hasSucceeded = (name: string): boolean => {
      const outcome = this.#outcomes.outcomeOf(name)
      return this.#complete.has(name) && outcome !== undefined && outcome.error === undefined
    }
    if (successors.some(hasSucceeded)) return `stays stopped, because ${successors.join(', ')} has taken its place`
    // Two writers would corrupt a volume, and only a rollback takes it from a service that has existed before.
    const holder = successors.find(
      (name) => this.#record.has('update', name) && !isSkeinError(this.#outcomes.outcomeOf(name)?.error, 'ERR_SKEIN_ROLLED_BACK'),
    )
    if (holder !== undefined)
      return `stays stopped, because ${holder} still has its port or its volume; to go back, deploy the earlier files`
    for (const name of successors.filter((each) => this.#created.has(each))) {
      await this.#undo({}, (call) => services.remove(name, { ...call, wait: true })).catch((error: unknown) => {
        if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
      })
      this.#record.takeBack('create', name)
      this.#flow.note('handover', `${name} is removed again`)
    }
    // An earlier deploy may have left a successor of its own, which still has the volume.
    if (isSetAside(service.spec))
      return 'stays stopped, as an earlier deploy left it; to go back, deploy the earlier files with --prune'
    await this.#undo({ deadlineMs: restoreWithinMs }, (call) =>
      this.#current.has(service.name)
        ? services.update(service.id, () => service.spec, call)
        : services.create(service.spec, call),
    )
    this.#record.takeBack('remove', service.name)
    return 'starts again'
  }

  /** Claims the release only if it must, because the history would then show the undone state in place of the attempt. */
  async #undo(call: Call, write: (call: Call) => Promise<unknown>): Promise<void> {
    const { release } = this.#record
    await write(release.fenced(call)).catch(async (error: unknown) => {
      // Other new services hold the quota, or another deploy has opened a release without writing.
      if (!isSkeinError(error, 'ERR_SKEIN_OVER_QUOTA') && !isOutdated(error)) throw error
      await write({ ...(await release.claim({})), ...call })
    })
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
  if (specs.every(({ task }) => isContainer(task))) return specs
  const updated = new Set(update.map(({ spec }) => spec.name))
  const first = create.filter(
    ({ ports, dependsOn }) =>
      ports?.length && !dependsOn?.some((each) => updated.has(typeof each === 'string' ? each : each.service)),
  )
  return [...first, ...specs.filter(({ name }) => !first.some((each) => each.name === name))]
}

/**
 * Waits for a set of changed services to converge, and records each one's outcome, so that the client can report on all of them
 * even if the wait fails.
 */

import { limitConcurrency } from '../../../base/async/limit-concurrency.js'
import { isOneOf, isSkeinError } from '../../../base/errors.js'
import { isUnderWay } from '../../../model/tasks/rollout.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { GoalOutcome, NamedGoal, ServiceOutcome } from '../../../protocol/contract/waiting.js'
import { isPromotionError } from '../follow/canary-wait.js'
import { goalAfter, type ServiceGoal } from '../follow/goals.js'
import type { Workflow } from '../workflow.js'
import { followAll, throwMostSevere, timeoutCodes } from './goals.js'

/**
 * The timeout of the final read of the services, for when the call's own deadline has run out. It is short, because an aborted
 * caller still waits for it.
 */
const readWithinMs = 800
const readsMax = 8
/** A service that converged this long before the last one is checked again. */
const outdatedAfterMs = 1_000
const displayedUnplacedMax = 3

type Follow = Workflow['cluster']['follow']

export class ServiceOutcomes {
  readonly #flow: Workflow
  /** By name, as last read. */
  readonly #services = new Map<string, Service>()
  readonly #outcomes = new Map<string, GoalOutcome>()
  /** The names whose rollouts were under way when they were added. */
  readonly #unfinished = new Set<string>()

  constructor(flow: Workflow) {
    this.#flow = flow
  }

  get services(): readonly Service[] {
    return [...this.#services.values()]
  }

  has(name: string): boolean {
    return this.#services.has(name)
  }

  /** Records a service as a write has returned it. */
  add(service: Service): void {
    this.#services.set(service.name, service)
    this.#outcomes.delete(service.name)
    if (isUnderWay(service.rollout)) this.#unfinished.add(service.name)
  }

  /**
   * Waits for all services at once, so that one failure does not hide another.
   * @param goalOf Returns the state to wait for, or undefined to skip the service.
   * @param follow Replaces `cluster.follow` as the source of progress and results.
   * @throws {SkeinError} the most severe failure, once every wait has finished; ERR_SKEIN_ABORTED
   */
  async wait(
    goalOf: (service: Service) => ServiceGoal | undefined = (service) => goalAfter('deploy', service),
    follow?: Follow,
  ): Promise<void> {
    // A short deadline must not end the wait with success while a rollout may still fail. `awaitsProof` makes new tasks run for
    // their whole monitor period.
    const awaited = this.services.flatMap((service) => {
      const goal = goalOf(service)
      return goal ? { name: service.name, goal: { ...goal, ...(isUnderWay(service.rollout) && { awaitsProof: true }) } } : []
    })
    await this.#follow(awaited, follow)
    const lastMs = Math.max(...[...this.#outcomes.values()].map(({ tookMs }) => tookMs))
    await this.#follow(
      awaited.filter(({ name }) => this.#hasRelapsed(name, lastMs)),
      follow,
    )
    const outcomes = awaited.flatMap(({ name }) => this.#outcomes.get(name) ?? [])
    for (const outcome of outcomes) if (outcome.error === undefined) this.#reportCaveats(outcome)
    throwMostSevere(this.#flow, outcomes)
  }

  /**
   * Waits again for services that had no replicas during `wait` but have some now. Their new version had never run, and its first
   * task may fail.
   * @throws as `wait` does
   */
  async recheckUntried(): Promise<void> {
    const untried = [...this.#outcomes.values()].filter(({ name, desired }) => desired === 0 && this.#unfinished.has(name))
    if (untried.length === 0) return
    await this.#readAgain()
    await this.#follow(
      untried.filter(({ name }) => this.#services.get(name)?.desired !== 0),
      undefined,
    )
    throwMostSevere(this.#flow, [...this.#outcomes.values()])
  }

  entries(): readonly ServiceOutcome[] {
    return this.services.map((service) => {
      const waited = this.#outcomes.get(service.name)
      return { service, state: stateAfter(waited), waited }
    })
  }

  async #follow(awaited: readonly NamedGoal[], follow: Follow | undefined): Promise<void> {
    if (awaited.length === 0) return
    await followAll(this.#flow, awaited, (outcome) => this.#outcomes.set(outcome.name, outcome), follow)
    await this.#readAgain()
  }

  async #readAgain(): Promise<void> {
    const { services } = this.#flow.cluster
    const [limit, signal] = [limitConcurrency(readsMax), AbortSignal.timeout(readWithinMs)]
    const hasTime = (this.#flow.remainingMs ?? readWithinMs) >= readWithinMs
    const read = async ({ id, name }: Service): Promise<void> => {
      this.#services.set(name, await limit(() => services.get(id, hasTime ? this.#flow.call : { signal })))
    }
    // A failed reading must not replace the outcome. The service is then shown as it was written.
    await Promise.allSettled(this.services.map(read))
  }

  /** True if a service has lost tasks while the call waited for the others. */
  #hasRelapsed(name: string, lastMs: number): boolean {
    const [service, outcome] = [this.#services.get(name), this.#outcomes.get(name)]
    if (service === undefined || outcome === undefined || outcome.error !== undefined || service.job !== undefined) return false
    return lastMs - outcome.tookMs >= outdatedAfterMs && service.running < outcome.running
  }

  #reportCaveats({ name, unplaced }: GoalOutcome): void {
    const flow = this.#flow
    const { rollout } = this.#services.get(name) ?? {}
    const more = unplaced.length - displayedUnplacedMax
    for (const message of unplaced.slice(0, displayedUnplacedMax))
      flow.warn('placement', `${message}; it starts when a node has capacity`)
    if (more > 0) flow.warn('placement', `${more} more slots of ${name} have no node`)
    if (rollout?.phase === 'paused') flow.note('rollout', `${name}: its rollout stays paused (skein rollout status ${name})`)
    if (rollout?.phase === 'updating' && rollout.canary?.state === 'waiting')
      flow.note('rollout', `${name}: its canary still waits (skein rollout status ${name})`)
    if (rollout?.canary?.reason && this.#unfinished.has(name)) flow.note('rollout', `${name}: ${rollout.canary.reason}`)
    if (rollout?.phase === 'pending')
      flow.note('rollout', `${name}: no task has tried this version; its rollout continues with the first task`)
  }
}

function stateAfter(waited: GoalOutcome | undefined): ServiceOutcome['state'] {
  if (waited === undefined) return 'under-way'
  const { error } = waited
  if (error === undefined) return 'converged'
  if (isSkeinError(error, 'ERR_SKEIN_ROLLED_BACK')) return 'rolled-back'
  if (isPromotionError(error)) return 'canary'
  if (isSkeinError(error, 'ERR_SKEIN_UPDATE_PAUSED')) return 'paused'
  if (isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT')) return 'superseded'
  return isOneOf(error, timeoutCodes) ? 'timed-out' : 'failed'
}

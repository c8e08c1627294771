/**
 * The rule for the members of a group (see `model/routed/groups`): a planned stop takes a working member only while all others
 * work. A member is one slot (replica) of one of the group's services.
 */

import { memberOverride } from '../../../model/routed/groups.js'
import { isFailing } from '../../../model/spec/health.js'
import type { Service } from '../../../model/spec/service.js'
import { isUnderWay, trialFromMs } from '../../../model/tasks/rollout.js'
import type { Task } from '../../../model/tasks/task.js'
import {
  followsMemberRule,
  groupOf,
  isRouted,
  membersAwaitingSuccessor,
} from '../../../protocol/store/resources/routed/groups.js'
import { transferHolding } from '../../../protocol/store/resources/transfer/queries.js'
import { isMeantToRun, isOver, isServing, mayFailForever, nodeIsGone } from '../task-predicates.js'
import { TaskRanking, taskTier } from './task-ranking.js'

/** After a member's stop, the others may fail their checks for this long while they elect a leader. */
const electionMs = 15_000
const reactionMs = 2_000

interface Member {
  readonly service: Service
  readonly slot: number
  readonly state: 'working' | 'unknown' | 'down'
  /** Completes the member's name to a sentence that says why it does not work. */
  readonly why?: string
  /** It is down, and nothing under way will bring it up. */
  readonly isStranded?: boolean
  /** Its host or engine is to blame, and not its version. */
  readonly isAway?: boolean
  /** It works, but its host is shutting down. */
  readonly isLeaving?: boolean
  /** Its service's rollout is replacing it, and has a deadline for that. */
  readonly isUpdated: boolean
  /** It has had no task on a node before the service's last change. */
  readonly isNew: boolean
  /** When its state changes by itself. */
  readonly untilMs?: number
}

export interface MemberWait {
  readonly reason: string
  readonly untilMs: number | undefined
  /** Nothing under way is certain to end the wait. */
  readonly isLasting: boolean
}

const byRanking = new WeakMap<TaskRanking, Members | undefined>()

/** Undefined unless the ranked service follows the rule. */
export function membersOf(ranking: TaskRanking): Members | undefined {
  const { view, service } = ranking
  if (!view.hasRoutedNetworks && service.spec.group === undefined) return undefined
  if (!byRanking.has(ranking)) byRanking.set(ranking, followsMemberRule(view, service) ? new Members(ranking) : undefined)
  return byRanking.get(ranking)
}

/** The members of a group during one plan. It remembers the stops that it allows, which the tables do not have yet. */
export class Members {
  readonly #ranking: TaskRanking
  #members: readonly Member[]

  constructor(own: TaskRanking) {
    const { view, service, nowMs, reports } = own
    // A stopped service with a majority of its own is a set of its own.
    const group = (groupOf(view, service) ?? []).filter(({ stopped, spec }) => !stopped || (spec.mode?.replicas ?? 1) < 3)
    const rankings = group.map((each) => (each.id === service.id ? own : new TaskRanking(view, each, nowMs, reports)))
    const slots = rankings.flatMap((ranking) => [...tasksBySlot(ranking)].map(([slot, tasks]) => ({ ranking, slot, tasks })))
    const stops = slots.flatMap(({ tasks }) => (tasks.some(isServing) ? [] : (tasks.findLast(wasStopped)?.stopAtMs ?? [])))
    const electedAtMs = stops.length === 0 ? 0 : stops.reduce((a, b) => Math.min(a, b)) + electionMs
    this.#ranking = own
    this.#members = slots.map(({ ranking, slot, tasks }) => ({
      service: ranking.service,
      slot,
      isUpdated: isUpdated(ranking.service, tasks),
      isNew: !tasks.some(
        (task) => isServing(task) || (task.node !== undefined && task.createdAtMs < ranking.service.updatedAtMs),
      ),
      ...stateOf(ranking, tasks, electedAtMs),
    }))
  }

  get anyWorks(): boolean {
    return this.#members.some(({ state }) => state === 'working')
  }

  isDown({ slot }: Pick<Task, 'slot'>): boolean {
    return this.#own(slot)?.state === 'down'
  }

  /** Why the task must not stop now, if there is a reason. */
  waitOf(task: Task): MemberWait | undefined {
    const own = this.#own(task.slot)
    // A task from before the network was routed cannot reach the other members.
    const { view, service } = this.#ranking
    const isConnected = service.spec.group !== undefined || isRouted(view, task.service, task.specVersion)
    if (own === undefined || own.state === 'down' || !isConnected) return undefined
    const others = this.#members.filter((each) => each !== own)
    // Members whose hosts shut down together must not wait for each other, or none would move in time.
    const missing = others.filter(({ state, isLeaving }) => state !== 'working' || (isLeaving && !own.isLeaving))
    // Two sets of the same server may share a stack, so a service with a majority of its own must have lost that too.
    const replicas = this.#members.filter(({ service }) => service.id === task.service)
    if (!hasLostMajority(this.#members) || (replicas.length > 2 && !hasLostMajority(replicas))) return waitFor(missing)
    // The majority is lost, and the update may be what restores it.
    return missing.length < others.length ? undefined : waitFor(missing.filter(({ isStranded }) => !isStranded))
  }

  recordStop({ slot }: Task): void {
    const own = this.#own(slot)
    this.#members = this.#members.map((each) =>
      each === own ? { ...each, state: 'down', why: 'is being replaced', isUpdated: true } : each,
    )
  }

  /** The wait for a member of these services that does not work. */
  waitForAnyOf(names: readonly string[]): MemberWait | undefined {
    return waitFor(this.#members.filter(({ state, service }) => state !== 'working' && names.includes(service.spec.name)))
  }

  /** The wait for one of the service's own members whose host or engine is away. */
  get waitForHost(): MemberWait | undefined {
    return waitFor(this.#members.filter(({ isAway, service }) => isAway && service.id === this.#ranking.service.id))
  }

  #own(slot: number): Member | undefined {
    return this.#members.find((each) => each.service.id === this.#ranking.service.id && each.slot === slot)
  }
}

/** An operator's stop and a scale-up lose no majority. The other members may not even count those slots. */
function hasLostMajority(members: readonly Member[]): boolean {
  const counted = members.filter(({ isNew }) => !isNew)
  return 2 * counted.filter(({ state, service }) => state === 'down' && !service.stopped).length > counted.length
}

/** Names a member that may take long, if there is one. */
function waitFor(missing: readonly Member[]): MemberWait | undefined {
  const lasting = missing.find(({ isStranded, isAway, isUpdated, untilMs }) => isStranded || isAway || (!isUpdated && !untilMs))
  const member = lasting ?? missing[0]
  if (member === undefined) return undefined
  const times = missing.flatMap(({ untilMs }) => untilMs ?? [])
  return {
    reason: `waits for the member ${member.service.spec.name}.${member.slot}, which ${member.why}; to go on without it, set ${memberOverride}`,
    untilMs: times.length === 0 ? undefined : times.reduce((a, b) => Math.min(a, b)),
    isLasting: lasting !== undefined,
  }
}

/** A stopped service keeps its members, because the others still count them. */
function tasksBySlot({ view, service, spec }: TaskRanking): ReadonlyMap<number, readonly Task[]> {
  const slots = new Map<number, Task[]>()
  for (const task of view.tasksOfService(service.id))
    if (task.desired !== 'remove' && slots.get(task.slot)?.push(task) === undefined) slots.set(task.slot, [task])
  const count = spec.mode.isGlobal ? 0 : spec.mode.replicas || membersAwaitingSuccessor(view, service)
  for (let slot = 1; slots.size < count; slot++) if (!slots.has(slot)) slots.set(slot, [])
  // A helper that has done its work, such as one that creates Kafka's topics, only shares the server's image.
  for (const [slot, tasks] of slots) if (spec.restart.when !== 'any' && tasks.at(-1)?.observed === 'complete') slots.delete(slot)
  return slots
}

function isUpdated({ rollout }: Service, tasks: readonly Task[]): boolean {
  return isUnderWay(rollout) && tasks.some((task) => task.specVersion >= (rollout?.specVersion ?? 0) && isMeantToRun(task))
}

function wasStopped({ stopAtMs, node }: Task): boolean {
  return stopAtMs !== undefined && node !== undefined
}

function stateOf(
  ranking: TaskRanking,
  tasks: readonly Task[],
  electedAtMs: number,
): Omit<Member, 'service' | 'slot' | 'isUpdated' | 'isNew'> {
  const { view, service, spec, policy, nowMs } = ranking
  const placed = tasks.filter((task) => task.node !== undefined && !isOver(task) && !nodeIsGone(view, task))
  const task = placed.find((each) => isServing(each) && transferHolding(view, each) === undefined)
  if (task === undefined) return { state: 'down', ...absenceOf(ranking, tasks, placed) }
  const uncertainty = ranking.uncertaintyOf(task)
  if (uncertainty !== undefined) return { state: 'unknown', why: `cannot be observed: ${uncertainty.why}`, isAway: true }
  // Its node ends a task that keeps failing its health check. Until then, the failure may pass.
  if (isFailing(task)) {
    const isOpen = !mayFailForever(view, task) || nowMs < electedAtMs
    return { state: isOpen ? 'unknown' : 'down', why: 'fails its check', ...(nowMs < electedAtMs && { untilMs: electedAtMs }) }
  }
  // A successor that is only prepared changes nothing.
  if (placed.some((each) => each !== task && each.desired !== 'ready' && (isMeantToRun(each) || each.observed === 'running')))
    return { state: 'unknown', why: 'is being replaced' }
  const isChecked = spec.task.health?.command !== undefined && ranking.of(task) === taskTier.good
  // A member whose host has just returned needs time to catch up too.
  const { stateAtMs: returnedAtMs = 0, shutdownAtMs } = view.node(task.node ?? '') ?? {}
  const untilMs = Math.max(returnedAtMs, isChecked ? 0 : trialFromMs(service, task.observedAtMs)) + policy.monitorMs
  if (nowMs >= untilMs && (isChecked || ranking.hasPassedMonitor(task)))
    return { state: 'working', ...(shutdownAtMs !== undefined && { isLeaving: true, why: 'is on a host that is shutting down' }) }
  return { state: 'unknown', why: 'has only just come up', ...(untilMs > nowMs && { untilMs }) }
}

/** @param placed The slot's tasks that have not ended, on nodes that are up. */
function absenceOf(ranking: TaskRanking, tasks: readonly Task[], placed: readonly Task[]): Partial<Member> {
  const { view, service } = ranking
  if (service.stopped) return { why: 'is stopped', isStranded: true }
  const last = tasks.findLast(({ node }) => node !== undefined)
  const isAway = last !== undefined && ranking.uncertaintyOf(last) !== undefined
  if (placed.length > 0) return { why: 'does not run yet', isAway }
  const node = view.node(last?.node ?? '')
  if (last === undefined || node?.state !== 'down') {
    // The planner or the scheduler has yet to react to a task that has just ended.
    const untilMs = Math.max(service.updatedAtMs, last?.observedAtMs ?? 0) + reactionMs
    return { why: 'is down', isAway, ...(ranking.nowMs < untilMs ? { untilMs } : { isStranded: true }) }
  }
  const why = `is down with its node ${node.name}`
  return ranking.returnsAfterReboot(last)
    ? { why, isAway: true, untilMs: ranking.rebootEndMs(last) }
    : { why, isAway: true, isStranded: true }
}

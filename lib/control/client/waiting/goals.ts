/**
 * Waits for several goals (such as a converged service or a drained node) at once. It lets all of them finish before it throws,
 * so that one failure does not hide another.
 */

import { type ErrorCode, isOneOf } from '../../../base/errors.js'
import { listenerOf } from '../../../model/options.js'
import { invalidOption, signalOf } from '../../../protocol/contract/call-options.js'
import type { GoalOutcome, LongCall, NamedGoal, WaitEvent } from '../../../protocol/contract/waiting.js'
import type { Goal, Progress } from '../../../protocol/contract/watch.js'
import type { ClientDeps } from '../calls.js'
import { isPromotionError } from '../follow/canary-wait.js'
import { Workflow } from '../workflow.js'

export const timeoutCodes: readonly ErrorCode[] = ['ERR_SKEIN_TIMEOUT', 'ERR_SKEIN_NOT_CONVERGED', 'ERR_SKEIN_OUTCOME_UNKNOWN']

/** Error codes, most severe first. If several goals fail, this order chooses the error to throw. */
const precedence: readonly (readonly ErrorCode[] | 'any other')[] = [
  ['ERR_SKEIN_ABORTED'],
  ['ERR_SKEIN_UPDATE_PAUSED', 'ERR_SKEIN_TASKS_EXHAUSTED'],
  ['ERR_SKEIN_ROLLED_BACK'],
  'any other',
  ['ERR_SKEIN_INVALID_OPTION', 'ERR_SKEIN_BAD_JOIN_STRING'],
  ['ERR_SKEIN_NO_QUORUM', 'ERR_SKEIN_UNREACHABLE', 'ERR_SKEIN_LINK_LOST'],
  timeoutCodes,
]

/** The public `waitFor`. */
export async function waitForGoals(
  deps: ClientDeps,
  goals: readonly NamedGoal[],
  o: LongCall<WaitEvent> | undefined,
): Promise<readonly GoalOutcome[]> {
  const flow = new Workflow(deps, 'waitFor', o)
  if (!Array.isArray(goals) || goals.some((each) => typeof each?.name !== 'string' || typeof each.goal?.type !== 'string'))
    throw invalidOption('goals', 'waitFor: expected a list of { name, goal }', undefined)
  return await reachAll(flow, goals)
}

/** @throws {SkeinError} the most severe failure, once all goals have finished; ERR_SKEIN_ABORTED */
export async function reachAll(flow: Workflow, goals: readonly NamedGoal[]): Promise<readonly GoalOutcome[]> {
  const outcomes = await followAll(flow, goals)
  throwMostSevere(flow, outcomes)
  return outcomes
}

/**
 * Follows everything at once until each goal is reached or has failed. Outcomes are in the order of `goals`.
 * @throws {SkeinError} ERR_SKEIN_ABORTED
 */
export async function followAll(
  flow: Workflow,
  goals: readonly NamedGoal[],
  onOutcome?: (outcome: GoalOutcome) => void,
  follow: Workflow['cluster']['follow'] = (...args) => flow.cluster.follow(...args),
): Promise<readonly GoalOutcome[]> {
  const { clock, remainingMs } = flow
  const startMs = clock.now()
  const nameOf = new Map(goals.map(({ name, goal }) => [keyOf(goal), name]))
  const ended = new Map<string, GoalOutcome>()
  const outcomes = () => goals.flatMap(({ goal }) => ended.get(keyOf(goal)) ?? [])
  const limits = {
    ...signalOf(flow.call),
    ...listenerOf(flow.call),
    ...(remainingMs !== undefined && { deadlineMs: remainingMs }),
  }
  flow.emit({ type: 'waiting', goals })
  try {
    for await (const followed of follow(
      goals.map(({ goal }) => goal),
      limits,
    )) {
      flow.throwIfAborted() // an abort is not a failure of the goal
      const { goal, state, progress } = followed
      const name = nameOf.get(keyOf(goal)) ?? keyOf(goal)
      if (progress !== undefined) flow.emit({ type: 'progress', name, progress })
      if (state === 'under way') continue
      const error = state === 'failed' ? followed.error : undefined
      const outcome = outcomeOf({ name, goal }, progress, error, Math.round(clock.now() - startMs))
      ended.set(keyOf(goal), outcome)
      onOutcome?.(outcome)
    }
    flow.throwIfAborted() // an aborted stream may end without an error
  } finally {
    flow.emit({ type: 'waited', outcomes: outcomes(), open: goals.filter(({ goal }) => !ended.has(keyOf(goal))) })
  }
  return outcomes()
}

export function throwMostSevere(flow: Workflow, outcomes: readonly GoalOutcome[]): void {
  const errors = outcomes.flatMap(({ error }) => error ?? []).sort((a, b) => rankOf(a) - rankOf(b))
  const [mostSevere] = errors
  if (mostSevere === undefined) return
  flow.emit({ type: 'unmet', outcomes, errors })
  throw mostSevere
}

function rankOf(error: Error): number {
  // A canary that waits is no failure, and must not hide one.
  if (isPromotionError(error)) return precedence.length
  const rank = precedence.findIndex((codes) => codes !== 'any other' && isOneOf(error, codes))
  return rank < 0 ? precedence.indexOf('any other') : rank
}

function outcomeOf(
  { name, goal }: NamedGoal,
  progress: Progress | undefined,
  error: Error | undefined,
  tookMs: number,
): GoalOutcome {
  const { running = 0, desired = 0, away = [], slots = [] } = progress ?? {}
  const unplaced = slots.flatMap(({ slot, state, why }) =>
    state === 'pending' && progress?.phase === 'converged' ? [`${name}.${slot} has no node: ${why}`] : [],
  )
  return { name, goal, error, running, desired, away: away.map((task) => task.name), unplaced, tookMs }
}

function keyOf(goal: Goal): string {
  return `${goal.type} ${goal.type === 'drained' ? goal.node : goal.service}`
}

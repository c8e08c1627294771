/** Waits until changes are done, several at once, with progress on stderr. Ctrl-C stops the waiting; what was asked for goes on. */

import { isSkeinError } from '../base/errors.js'
import { visibleMessage } from '../base/visible.js'
import type { Goal, Progress } from '../contract/watch.js'
import { type ExitCode, exitCodeOf, exitCodes } from './exit-codes.js'
import { codeOf } from './failure.js'
import { Block, Lines, type View } from './progress-view.js'
import type { Session } from './session.js'

/** A goal with its display name. The goal itself has only an id. */
export interface Awaited {
  readonly name: string
  readonly goal: Goal
}

/** The result of waiting for one goal. */
export interface Outcome {
  readonly name: string
  /** Undefined on success. */
  readonly error: Error | undefined
  readonly running: number
  readonly desired: number
  /** Names of tasks that should stop, but whose state is unknown because their nodes are down. */
  readonly away: readonly string[]
  /** Why each slot that has no node has none. */
  readonly unplaced: readonly string[]
  readonly tookMs: number
}

/** With several failures, the earliest of these codes is the command's. The order of the services never decides. */
const precedence: readonly ExitCode[] = [
  exitCodes.exhausted,
  exitCodes.rolledBack,
  exitCodes.failed,
  exitCodes.usage,
  exitCodes.unreachable,
  exitCodes.timedOut,
]

/**
 * Follows everything at once until each is done or has failed. Outcomes are in the order of `awaited`.
 * @throws {SkeinError} ERR_SKEIN_ABORTED
 */
export async function followAll(
  session: Session,
  awaited: readonly Awaited[],
  onOutcome?: (outcome: Outcome) => void,
): Promise<readonly Outcome[]> {
  const { world, output, signal, remainingMs } = session
  const startMs = world.clock.now()
  const nameOf = new Map(awaited.map(({ name, goal }) => [keyOf(goal), name]))
  const outcomes = new Map<string, Outcome>()
  const view: View | undefined = output.options.quiet ? undefined : world.stderr.isTTY ? new Block(session) : new Lines(session)
  const cluster = await session.cluster()
  const limits = { signal, ...(remainingMs === undefined ? {} : { timeoutMs: remainingMs }) }
  try {
    for await (const followed of cluster.follow(
      awaited.map(({ goal }) => goal),
      limits,
    )) {
      signal.throwIfAborted() // an abort is not a failure of the goal
      const { goal, state, progress } = followed
      const name = nameOf.get(keyOf(goal)) ?? keyOf(goal)
      if (progress !== undefined) view?.show(name, progress)
      if (state === 'under way') continue
      const error = state === 'failed' ? followed.error : undefined
      const outcome = outcomeOf(name, progress, error, Math.round(world.clock.now() - startMs))
      outcomes.set(keyOf(goal), outcome)
      onOutcome?.(outcome)
    }
    signal.throwIfAborted() // an aborted stream may end without an error
  } catch (error) {
    if (signal.aborted) for (const each of awaited) if (!outcomes.has(keyOf(each.goal))) output.say(goesOn(each))
    throw error
  } finally {
    view?.end()
  }
  for (const each of awaited)
    if (exitCodeOf(outcomes.get(keyOf(each.goal))?.error) === exitCodes.timedOut) output.say(goesOn(each))
  return awaited.flatMap(({ goal }) => outcomes.get(keyOf(goal)) ?? [])
}

/**
 * Throws the first failure and prints the others.
 * @throws {SkeinError} ERR_SKEIN_TASKS_EXHAUSTED, ERR_SKEIN_NOT_CONVERGED
 */
export function throwFirstFailure({ output }: Pick<Session, 'output'>, outcomes: readonly Outcome[]): void {
  const rankOf = (error: Error): number => precedence.indexOf(exitCodeOf(error))
  const failures = outcomes.flatMap(({ error }) => error ?? []).sort((a, b) => rankOf(a) - rankOf(b))
  for (const error of failures)
    if (isSkeinError(error, 'ERR_SKEIN_TASKS_EXHAUSTED') && error.detail.task !== undefined && !isRejected(error.detail.task))
      output.say(`logs of the failing task: skein task logs ${taskRef(error.detail.task)}`)
  const [first, ...others] = failures
  if (first === undefined) return
  for (const error of others) output.say(visibleMessage(`✖ ${codeOf(error)}: ${error.message}`).split('\n'))
  throw first
}

export function convergedText(
  name: string,
  { running, desired, tookMs }: Pick<Outcome, 'running' | 'desired' | 'tookMs'>,
): string {
  return `✔ ${name} converged: ${running}/${desired} in ${(tookMs / 1000).toFixed(1)}s`
}

export function awayText({ away }: Outcome): string {
  return away.length === 0 ? '' : `; not waited for, since their nodes are down: ${away.join(', ')}`
}

function outcomeOf(name: string, progress: Progress | undefined, error: Error | undefined, tookMs: number): Outcome {
  const { running = 0, desired = 0, away = [], slots = [] } = progress ?? {}
  const unplaced = slots.flatMap(({ slot, state, why }) =>
    state === 'pending' && progress?.phase === 'converged' ? [`${name}.${slot} has no node: ${why}`] : [],
  )
  return { name, error, running, desired, away: away.map((task) => task.name), unplaced, tookMs }
}

function keyOf(goal: Goal): string {
  return `${goal.type} ${goal.type === 'drained' ? goal.node : goal.service}`
}

function goesOn({ name, goal }: Awaited): string {
  switch (goal.type) {
    case 'converged':
      return `${name} goes on by itself; nothing is undone (skein service ps ${name})`
    case 'removed':
      return `${name} is removed; its processes end by themselves`
    case 'drained':
      return `${name} stays drained; its tasks end by themselves (skein task ls --node ${name})`
  }
}

function taskRef(task: unknown): string {
  if (typeof task === 'object' && task !== null && 'id' in task) return String(task.id)
  return String(task)
}

/** A rejected task never started, so it has no logs. */
function isRejected(task: unknown): boolean {
  return typeof task === 'object' && task !== null && 'observed' in task && task.observed === 'rejected'
}

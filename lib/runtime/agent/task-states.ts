/**
 * The state machine of one task on its node. `nextTaskAction` maps the observed and desired states to an action, and
 * `stateAfterStep` maps the action's outcome to the next observed state. The agent owns every transition from `accepted` on, and
 * states only advance. A unit is the driver's handle for the task, such as a container or a process.
 * Source: Docker Swarm's agent (swarmkit `exec.Do`).
 */
import { assert, unreachable } from '../../base/assert.js'
import type { TaskReason } from '../../model/reasons/task.js'
import { canAdvance, type DesiredState, isTerminal, type TaskState, taskStateRank } from '../../model/tasks/task.js'

/** What to do next. */
export type TaskAction =
  /** Record this state. Reaching it needs no other work. */
  | { readonly type: 'advance'; readonly to: 'accepted' | 'preparing' | 'starting' }
  | { readonly type: 'prepare' }
  | { readonly type: 'start' }
  /** Wait for the unit to end. */
  | { readonly type: 'wait' }
  /** Stop the unit, if there is one. The task then ends. */
  | { readonly type: 'stop' }
  /** Nothing until the desired state changes. */
  | { readonly type: 'hold' }
  /** The task has ended. No further action follows. */
  | { readonly type: 'end' }

/** @param hasUnit Whether this process holds the prepared unit: after a restart of the agent it may have to be made again. */
export function nextTaskAction(observed: TaskState, desired: DesiredState, hasUnit: boolean): TaskAction {
  if (isTerminal(observed)) return { type: 'end' }
  if (isStopWanted(desired)) return { type: 'stop' }
  switch (observed) {
    case 'new':
    case 'pending':
    case 'assigned':
      return { type: 'advance', to: 'accepted' }
    case 'accepted':
      return { type: 'advance', to: 'preparing' }
    case 'preparing':
      return { type: 'prepare' }
    case 'ready':
      if (!hasUnit) return { type: 'prepare' }
      return desired === 'running' ? { type: 'advance', to: 'starting' } : { type: 'hold' }
    case 'starting':
      return { type: 'start' }
    case 'running':
      return { type: 'wait' }
    default:
      assert(false, `no task is ${observed} and not over`)
  }
}

/** Why a node stops a task by its own decision. */
export interface HaltReason {
  readonly code: 'peer-stopped' | 'node-lost' | 'fenced'
  readonly detail: string
}

/** A unit's exit code, and the reason if its driver gave one. */
export interface TaskEnd {
  readonly code: number
  readonly reason?: TaskReason
  readonly isInterrupted?: true
}

/** The result of an action. */
export type TaskStepResult =
  | { readonly type: 'prepared' }
  | { readonly type: 'started' }
  /** The unit was stopped because it failed its health check. */
  | { readonly type: 'unhealthy'; readonly reason: TaskReason }
  | ({ readonly type: 'ended' } & TaskEnd)
  | { readonly type: 'stopped'; readonly code?: number; readonly reason?: TaskReason }
  | { readonly type: 'refused'; readonly reason: TaskReason }

/** The state observed after an action. */
export interface ObservedTaskState {
  readonly state: TaskState
  readonly reason: TaskReason
  readonly exitCode?: number
}

/** The state after an outcome. Undefined if nothing changes: the task has ended, or its unit was prepared a second time. */
export function stateAfterStep(observed: TaskState, outcome: TaskStepResult): ObservedTaskState | undefined {
  if (isTerminal(observed)) return undefined
  const found = observation(observed, outcome)
  return canAdvance(observed, found.state) ? found : undefined
}

/** An attempt that never began was rejected; one that may have begun has failed. */
function stateAfterRejection(observed: TaskState): 'rejected' | 'failed' {
  return taskStateRank(observed) < taskStateRank('starting') ? 'rejected' : 'failed'
}

export function isStopWanted(desired: DesiredState): boolean {
  return desired === 'shutdown' || desired === 'remove'
}

/** The later of two desired states. Like observed states, desired states only advance. */
export function laterDesired(a: DesiredState, b: DesiredState): DesiredState {
  return desiredOrder.indexOf(b) > desiredOrder.indexOf(a) ? b : a
}

const desiredOrder: readonly DesiredState[] = ['ready', 'running', 'shutdown', 'remove']

/** True if the engine was lost or the task was evicted. That also explains any probes that failed just before. */
export function endsFromOutside({ reason }: TaskEnd): boolean {
  return reason?.code === 'engine-lost' || reason?.code === 'evicted'
}

function observation(observed: TaskState, outcome: TaskStepResult): ObservedTaskState {
  // A task that was evicted, which means removed from outside, ends as `shutdown` and not as `failed`.
  if ((outcome.type === 'ended' || outcome.type === 'refused') && outcome.reason?.code === 'evicted')
    return observation(observed, { ...outcome, type: 'stopped' })
  switch (outcome.type) {
    case 'prepared':
      return { state: 'ready', reason: { code: 'prepared' } }
    case 'started':
      return { state: 'running', reason: { code: 'started' } }
    case 'unhealthy':
      return { state: 'failed', reason: outcome.reason }
    case 'ended':
      return {
        // A program may exit with 0 on the signal of an engine that shuts down, or of `docker stop`. Its work is not done.
        state: outcome.code === 0 && outcome.reason?.code !== 'engine-lost' && !outcome.isInterrupted ? 'complete' : 'failed',
        reason: outcome.reason ?? (outcome.code === 0 ? { code: 'finished' } : { code: 'exited', exitCode: outcome.code }),
        exitCode: outcome.code,
      }
    case 'stopped':
      return {
        state: 'shutdown',
        reason: outcome.reason ?? { code: 'stopped' },
        ...(outcome.code !== undefined && { exitCode: outcome.code }),
      }
    case 'refused':
      return { state: stateAfterRejection(observed), reason: outcome.reason }
    default:
      return unreachable(outcome)
  }
}

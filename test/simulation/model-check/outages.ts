/**
 * The model checker's property about outcomes: while a good version and a usable node exist, no slot (replica) except the one on
 * trial stays down for longer than that version needs to start. It asks only which tasks serve, and never why.
 */
import { hasEnded } from '../../../lib/model/tasks/rollout.js'
import { isMeantToRun, type Task } from '../../../lib/model/tasks/task.js'
import { migrationId, type State, Violation } from './state.js'
import { ms, peerRestarted } from './workers.js'

/** The slots that may stay down, by the reason why no orchestrator could do better. `tasks` are those of one slot. */
const exceptions: Readonly<Record<string, (s: State, tasks: readonly Task[]) => boolean>> = {
  'the operator has stopped the service': (s) => s.service.stopped !== undefined,
  'no usable node has capacity for it': (s) => usableNodes(s) < (s.service.spec.task.resources === undefined ? 1 : s.replicas),
  'its data is on a host that is down': (s, tasks) =>
    s.service.spec.task.mounts !== undefined && tasks.some(({ node }) => s.isFaulty(node)),
  'an unreachable engine may be running its task or its migration': (s, tasks) =>
    s.allLive.some(
      (task) => (task.service === migrationId || tasks.includes(task)) && s.environment.away[task.node ?? ''] !== undefined,
    ),
  'two hosts have failed under it, so it may be what kills them': (s, tasks) =>
    tasks.filter(({ node = '', message }) => s.environment.lost[node] !== undefined || message === peerRestarted).length > 1,
  'its good version keeps crashing, and the restart policy asks for a backoff': (s, tasks) =>
    tasks.filter((task) => task.observed === 'failed' && s.programOf(task).startsWith('good')).length > 2,
  'it was added during the trial, so the old version has never served in it': (s, tasks) =>
    isOnTrial(s) && tasks.every((task) => task.desired === 'remove' || s.programOf(task) === s.programOf(s.service)),
}

/** Notes since when each slot has been down. A disturbance restarts the count, because it may undo a start. */
export function recordOutages(s: State, { isDisturbed }: { readonly isDisturbed: boolean }): void {
  const down = downSlots(s).filter((slot) => {
    const tasks = s.tasks.filter((task) => task.slot === slot)
    return !Object.values(exceptions).some((holds) => holds(s, tasks))
  })
  const earlier = isDisturbed ? {} : s.environment.downSince
  s.set({ downSince: Object.fromEntries(down.map((slot) => [slot, earlier[slot] ?? s.nowMs])) })
}

/** Call it when time has passed, and before anything else happens. */
export function checkOutages(s: State): void {
  const { pullMs = ms.step, stopMs = ms.step } = s.scope
  // The leader notices a lost host, the restart delay passes, the old task stops, and the new one is pulled and starts.
  const startMs = ms.down + ms.restart + stopMs + pullMs + ms.start + (s.service.spec.task.selfFenceAfterMs ?? 0)
  const { downSince, downAtDeploy } = s.environment
  const late = Object.keys(downSince).filter((slot) => s.nowMs > (downSince[slot] ?? s.nowMs) + startMs)
  // One slot is on trial, or all that were down when the deploy came: the new version may be the fix for them.
  const areOnTrial = isOnTrial(s) && (late.length === 1 || late.every((slot) => downAtDeploy.includes(Number(slot))))
  if (late.length > 0 && !areOnTrial) throw new Violation('leaves a slot down that is not on trial')
}

/** The slots in which no task serves. */
export function downSlots(s: State): readonly number[] {
  const slots = new Set(s.tasks.flatMap(({ slot, desired }) => (desired === 'remove' ? [] : slot)))
  return [...slots].filter((slot) => !s.tasks.some((task) => task.slot === slot && serves(s, task)))
}

function isOnTrial({ service: { rollout } }: State): boolean {
  return rollout !== undefined && !hasEnded(rollout)
}

function serves(s: State, task: Task): boolean {
  return task.observed === 'running' && isMeantToRun(task) && s.environment.lost[task.node ?? ''] === undefined
}

function usableNodes(s: State): number {
  return [...s.tables.nodes()].filter(({ id, availability }) => availability === 'active' && !s.isFaulty(id)).length
}

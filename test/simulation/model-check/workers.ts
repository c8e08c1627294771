/**
 * The workers of the orchestrator's model checker: which task state they report next, and when. A task's "program" is its
 * command. A `hangs` program never gets healthy, and a `crashes` program exits 3 s after it does.
 */
import type { NodeSilence } from '../../../lib/control/orchestrator/index.js'
import { assumedReportAgeMs, type NodeReports, noGaps } from '../../../lib/model/tasks/reports.js'
import { isMeantToRun, type Task, type TaskState, taskId } from '../../../lib/model/tasks/task.js'
import { migrationId, type State } from './state.js'

/** The model's durations. `degraded` and `down` count from the loss of a host, and `register` from a leader election. */
export const ms = {
  step: 100,
  start: 1_000,
  crash: 3_000,
  monitor: 5_000,
  migrate: 10_000,
  degraded: 3_000,
  down: 7_500,
  register: 1_000,
  restart: 10_000,
}
export const peerRestarted = 'the peer restarted'
export const engineLost = 'its Docker engine stopped or restarted'

export function hasStarted({ observed }: Task): boolean {
  return observed === 'starting' || observed === 'running'
}

/** The next state that a task's worker will report, and when. Undefined if it has no working node, or its state will not change. */
export function nextReport(s: State, task: Task): readonly [atMs: number, state: TaskState] | undefined {
  const { node, observed, desired, observedAtMs, stopAtMs = 0 } = task
  const { pullMs = ms.step, stopMs = ms.step } = s.scope
  if (node === undefined || s.isFaulty(node)) return undefined
  if (!isMeantToRun(task)) return [stopAtMs + (observed === 'running' ? stopMs : ms.step), 'shutdown']
  // A Docker engine that is restarting rejects new tasks.
  if (observed === 'assigned' && observedAtMs < (s.environment.rejecting[node] ?? 0)) return [observedAtMs + ms.step, 'rejected']
  if (observed === 'assigned') return [observedAtMs + pullMs, desired === 'running' ? 'starting' : 'ready']
  if (observed === 'ready') return desired === 'running' ? [observedAtMs + ms.step, 'starting'] : undefined
  if (task.service === migrationId) return [observedAtMs + ms.migrate, 'complete']
  if (observed === 'starting') return s.programOf(task).startsWith('hangs') ? undefined : [observedAtMs + ms.start, 'running']
  return s.programOf(task).startsWith('crashes') ? [observedAtMs + ms.crash, 'failed'] : undefined
}

export function report(s: State, task: Task, state: TaskState): void {
  if (state === 'complete') s.recordFact('migrations', s.programOf(task), 'complete')
  s.observe(task, state, state === 'rejected' ? engineLost : state)
}

/**
 * What the leader knows of its nodes: how long each has been unresponsive, and the "gaps" in which tasks were not observed. A new
 * leader knows no gaps, and assumes only that it has reports up to `assumedReportAgeMs` before its election.
 */
export function silenceOf(s: State): NodeSilence {
  const { nowMs, environment } = s
  const isNew = environment.electedAtMs !== undefined
  const assumedUntilMs = (environment.electedAtMs ?? 0) - assumedReportAgeMs
  const gaps = (isNew ? [] : s.allLive).flatMap((task) => {
    const gap = environment.gaps[taskId(task)]
    return gap === undefined ? [] : { node: task.node, entry: [taskId(task), gap] as const }
  })
  const reports: NodeReports = {
    assumedUntilMs,
    gapsOn: (id) => (gaps.length === 0 ? noGaps : new Map(gaps.filter(({ node }) => node === id).map(({ entry }) => entry))),
    reportedUntilMs: (node) => (isNew ? assumedUntilMs : (environment.lost[node] ?? nowMs)),
    requestReport() {},
  }
  return Object.assign((node: string) => nowMs - (environment.electedAtMs ?? environment.lost[node] ?? nowMs), {
    reports,
    isUnreported: () => isNew,
  })
}

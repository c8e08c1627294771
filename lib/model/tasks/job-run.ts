/**
 * The replicated history of the runs of a job, a service whose tasks run to completion. It never contains `undefined`.
 */

/** `timed-out`: the run reached `mode.deadlineMs`. `stopped`: another run took its place. */
export const runStates = ['running', 'succeeded', 'failed', 'timed-out', 'stopped'] as const
/** The state of one run of a job. */
export type RunState = (typeof runStates)[number]

/** Keeping more runs would make every read of the service larger. The event log has older runs. */
export const jobRunsRetained = 10

export interface RunRecord {
  /** The spec version of the run's tasks. */
  readonly specVersion: number
  readonly state: RunState
  readonly startedAtMs: number
  readonly endedAtMs?: number
  /** The wall clock time of the schedule that the run serves. Absent if a person or a deploy started the run. */
  readonly scheduledForMs?: number
  /** Why the run did not succeed. */
  readonly why?: string
  readonly exitCode?: number
}

/** Consecutive times of a schedule that got no run. Both ends are wall clock times of the schedule. */
export interface SkippedRuns {
  readonly fromMs: number
  readonly toMs: number
  readonly why: string
}

/** The record of the cancellation, if the service's current version is a cancelled migration. */
export function cancellationOf(service: { readonly specVersion: number; readonly cancelled?: RunRecord }): RunRecord | undefined {
  return service.cancelled?.specVersion === service.specVersion ? service.cancelled : undefined
}

/** The record of the run that this version follows, if that run has reached its deadline or was cancelled. */
export function overdueOf(service: {
  readonly specVersion: number
  readonly cancelled?: RunRecord
  readonly runs?: readonly RunRecord[]
}): RunRecord | undefined {
  const last = service.runs?.at(-1)
  return last?.state === 'timed-out' && last.specVersion === service.specVersion ? last : cancellationOf(service)
}

/** Keeps the records of a job's runs in step with its tasks, and ends a run at its deadline. Needs level 5. Pure. */
import { clipped } from '../../../model/event.js'
import type { Service } from '../../../model/spec/service.js'
import type { JobOp } from '../../../protocol/store/nouns/service/job-ops.js'
import { nothing, type PlanStep } from '../plan.js'
import { outcomeOf, type Run } from './run.js'

type Recorded = Extract<JobOp, { op: 'job.record' }>['run']

export function historyStep(job: Service, run: Run | undefined, nowMs: number): PlanStep {
  if (run === undefined) return nothing
  const { specVersion } = run.service
  const record = (...runs: readonly Omit<Recorded, 'specVersion'>[]): PlanStep => ({
    ops: runs.map((each) => ({ op: 'job.record', id: job.id, specVersion: job.specVersion, run: { specVersion, ...each } })),
    wakeAtMs: undefined,
  })
  const outcome = outcomeOf(run)
  const last = job.runs?.at(-1)
  const isOpen = last?.state === 'running' && last.specVersion === specVersion
  if (outcome.state !== 'running') {
    const { state } = outcome
    const end = state === 'failed' ? { state, why: clipped(outcome.why), exitCode: outcome.exitCode } : { state }
    if (isOpen) return record(end)
    // The run may have begun below level 5, or may have ended between two passes.
    const isUnrecorded =
      last?.specVersion !== specVersion && [...run.succeeded, ...run.failed].some((task) => task.specVersion === specVersion)
    return isUnrecorded || last?.state === 'running' ? record({ state: 'running' }, end) : nothing
  }
  if (!isOpen) return record({ state: 'running' })
  // The current deadline applies, so that an operator can end a run that hangs.
  const deadlineMs = job.spec.mode?.deadlineMs
  if (deadlineMs === undefined) return nothing
  if (nowMs < last.startedAtMs + deadlineMs) return { ops: [], wakeAtMs: last.startedAtMs + deadlineMs }
  return record({ state: 'timed-out', why: `did not end within its deadline of ${deadlineMs / 1000} s`, exitCode: 1 })
}

/**
 * Validates the mode of a service (replicated, global or job) and fills in its defaults, which come from the `specFields` table.
 */

import { cronFault, defaultTimezone, timezoneFault } from '../apps/cron.js'
import { invalidSpecError } from '../validate.js'
import { manualScaleError } from './autoscale.js'
import { modeName, type ResolvedMode, replicasMax, type ServiceMode } from './mode.js'
import type { RestartPolicy, ServiceSpec } from './service.js'
import { specFields } from './spec-fields.js'

/** Without a limit, a job that cannot succeed would never end, and would block its own schedule. */
const jobRestartsDefault = 3

const { replicas: replicasRow, job, schedule } = specFields.mode.fields
const scheduleDefaults = { timezone: schedule.fields.timezone.default, overlap: schedule.fields.overlap.default }

/** Rejects keys of a mode that contradict each other, and schedules that cannot be read. */
export function checkMode({ mode }: ServiceSpec): void {
  if (typeof mode !== 'object') return
  if ('schedule' in mode && !('job' in mode)) {
    throw invalidSpecError(
      'mode.schedule',
      'only a job has a schedule; write mode: { job: { completions: 1 }, schedule }',
      undefined,
    )
  }
  if ('deadlineMs' in mode && !('job' in mode)) {
    throw invalidSpecError(
      'mode.deadlineMs',
      'only a job has a deadline; write mode: { job: { completions: 1 }, deadlineMs }',
      undefined,
    )
  }
  if ('skipOnRollback' in mode && !('job' in mode)) {
    throw invalidSpecError(
      'mode.skipOnRollback',
      'only a job can be skipped; write mode: { job: { completions: 1 }, skipOnRollback }',
      undefined,
    )
  }
  const hasReplicas = Object.hasOwn(mode, 'replicas')
  if (!hasReplicas && mode.job === undefined)
    throw invalidSpecError('mode.replicas', 'is missing; add it, or mode.job', undefined)
  if (hasReplicas && mode.job !== undefined) {
    throw invalidSpecError(
      'mode.replicas',
      'a job has no replicas; use mode.job.completions and mode.job.parallel',
      mode.replicas,
    )
  }
  if (mode.schedule === undefined) return
  const { cron, timezone = defaultTimezone } = mode.schedule
  const cronError = cronFault(cron)
  if (cronError !== undefined) throw invalidSpecError('mode.schedule.cron', cronError, cron)
  const timezoneError = timezoneFault(timezone)
  if (timezoneError !== undefined) throw invalidSpecError('mode.schedule.timezone', timezoneError, timezone)
}

/** A slot means something different in each mode, so a service keeps its mode, as in Swarm. */
export function rejectModeChange(was: ServiceSpec, spec: ServiceSpec): void {
  const [from, to] = [modeName(was.mode), modeName(spec.mode)]
  if (from === to) return
  throw invalidSpecError('mode', `${was.name} is a ${from} service and cannot become ${to}; remove it and create it again`, to)
}

/** Scaling a job sets its completions, as in Swarm. */
export function scaledMode({ name, mode, autoscale }: ServiceSpec, replicas: number): ServiceMode {
  if (autoscale !== undefined) throw manualScaleError(name, autoscale)
  if (typeof mode === 'string' || mode?.job === 'global') {
    throw invalidSpecError(
      'mode',
      `${name} is global and runs one task on each node; change its constraints instead of scaling it`,
      replicas,
    )
  }
  return mode?.job === undefined ? { replicas } : { ...mode, job: { ...mode.job, completions: replicas } }
}

export function resolveMode(mode: ServiceMode = { replicas: replicasRow.default }): ResolvedMode {
  if (typeof mode === 'string') return { replicas: 0, isGlobal: true }
  if (mode.job === undefined) return { replicas: mode.replicas }
  const timing = {
    ...(mode.schedule && { schedule: { ...scheduleDefaults, ...mode.schedule } }),
    ...(mode.deadlineMs !== undefined && { deadlineMs: mode.deadlineMs }),
  }
  if (mode.job === 'global') return { replicas: 0, isGlobal: true, job: { parallel: replicasMax }, ...timing }
  const { parallel = job.fields.parallel.default, completions = parallel } = mode.job
  return { replicas: completions, job: { parallel }, ...timing }
}

/** The parts of the restart policy that differ for a job. A task that succeeded never runs again, even with `any`. */
export function jobRestart({
  when,
  attemptsMax,
  windowMs,
}: RestartPolicy): Required<Pick<RestartPolicy, 'when' | 'attemptsMax'>> {
  return { when: when === 'none' ? when : 'on-failure', attemptsMax: attemptsMax ?? (windowMs ? 0 : jobRestartsDefault) }
}

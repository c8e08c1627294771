/** Validates what an app passes to `schedule`. Pure. */
import { defaultTimezone } from '../../../model/apps/cron.js'
import { isScheduleId, type ScheduleTiming, scheduleIdMessage } from '../../../model/apps/job-schedule.js'
import { rejectUnknownOptions } from '../../../protocol/contract/call-options.js'
import type { MethodParams } from '../../../protocol/contract/control.js'
import { checkCron, invalidOptionError, unexpectedOptionError } from '../../coordination/duty-options.js'
import { defaultOptions, newJobOf, numberOf } from '../input.js'
import type { JobDefaults, ScheduleOptions } from '../types.js'

export const scheduleOptions = ['cron', 'timezone', 'everyMs', 'runsMax', 'job']
export const scheduledJobOptions = ['group', ...defaultOptions]

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_TOO_LARGE */
export function scheduleOf(
  label: string,
  id: string,
  data: unknown,
  o: ScheduleOptions,
  defaults: JobDefaults,
): Omit<MethodParams<'queues.schedule'>, 'queue'> {
  if (!isScheduleId(id)) throw unexpectedOptionError(label, 'id', scheduleIdMessage, id)
  rejectUnknownOptions(`${label}: job`, o.job, scheduledJobOptions)
  return {
    timing: timingOf(label, o),
    job: newJobOf(label, data, o.job ?? {}, defaults, id),
    ...(o.runsMax !== undefined && { runsMax: numberOf(label, 'runsMax', o.runsMax, 0) }),
  }
}

function timingOf(label: string, { cron, timezone, everyMs }: ScheduleOptions): ScheduleTiming {
  if ((cron === undefined) === (everyMs === undefined)) throw invalidOptionError(label, 'cron', 'expected either cron or everyMs')
  if (cron === undefined) {
    if (timezone !== undefined) throw invalidOptionError(label, 'timezone', 'only a cron expression has a time zone; remove it')
    return { everyMs: numberOf(label, 'everyMs', everyMs, 0) }
  }
  const timing = { cron, timezone: timezone === undefined ? defaultTimezone : timezone }
  checkCron(label, timing)
  return timing
}

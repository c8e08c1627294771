/**
 * The leader's RPC handlers that set, resume and remove the off-site backup schedule. Several instances of an app may call them
 * concurrently. The target is the bucket or directory that stores the backups; its location and credentials are stored encrypted
 * ("sealed"). Marking a target checks that it is writable, and leaves a file with a random id, by which a missing mount is
 * noticed later.
 */

import { Semaphore } from '../../../base/async/semaphore.js'
import { SkeinError } from '../../../base/errors.js'
import { withoutUndefined } from '../../../base/required-defined.js'
import type { CallContext, Handlers } from '../../../control/manager/api/handlers.js'
import type { FeatureDeps } from '../../../control/manager/feature-list.js'
import { cronFault, defaultTimezone, timezoneFault } from '../../../model/apps/cron.js'
import { type ScheduleRecord, scheduleDefaults } from '../../../model/data/off-site.js'
import { invalidOption } from '../../../model/options.js'
import { type BackupScheduleSpec, type BackupTarget, scheduleSupersededError } from '../../../protocol/contract/data/off-site.js'
import { isRehearsal } from '../../../protocol/store/resources/cluster/rebuild.js'
import { idOfTarget, isDirectory, resolveTarget } from '../off-site/open-target.js'
import {
  callBeforeDeadline,
  guardedTarget,
  markTarget,
  scheduledTarget,
  sealTarget,
  targetOf,
  unsealTarget,
} from './stored-target.js'

type Rule = 'cron' | 'timezone' | 'keep' | 'prune'

export function scheduleHandlers(deps: FeatureDeps): Handlers<'backups.schedule' | 'backups.resume' | 'backups.unschedule'> {
  const { store, clock } = deps
  const { submit, once } = deps.writer
  // Changes are serialised, because each builds on the one before it. None contacts the target while it holds this lock, because
  // a target may hang.
  const changes = new Semaphore(1)
  const markSerially = createSerialMarker(deps)
  const mark = (location: BackupTarget, context: CallContext) =>
    callBeforeDeadline(deps, location.url, context, (signal) => markSerially(location, signal))
  return {
    'backups.schedule': ({ url, s3, salt, key, ...named }, context) =>
      once(context, async () => {
        rejectBadTimes(rulesAfter(named, undefined))
        const location = resolveTarget({ url, s3 }, {})
        const targetBefore = store.view().backupSchedule()?.target
        const sealed = sealTarget(deps, { ...location, salt, key, marker: await mark(location, context) })
        await changes.pass(() => {
          const was = store.view().backupSchedule()
          const target = idOfTarget(location)
          const updatedAtMs = clock.wallMs()
          // Another call has removed the schedule, or chosen a different target, while this one was checking its own.
          if (was?.target !== targetBefore && was?.target !== target) throw scheduleSupersededError()
          const rules = rulesAfter(named, was)
          // An app may set its schedule at each start. A missed run stays due then.
          const isSame = was?.target === target && was.cron === rules.cron && was.timezone === rules.timezone && !was.isPaused
          const sinceMs = isSame ? was.sinceMs : updatedAtMs
          return submit([{ op: 'backups.schedule', schedule: { sealed, target, ...rules, sinceMs, updatedAtMs } }], context)
        })
      }),
    'backups.resume': (_, context) =>
      once(context, async () => {
        const { schedule, stored } = scheduledTarget(deps)
        if (!schedule.isPaused) return
        const message =
          'backups cannot be scheduled during a test restore, because its data is old; stop the old cluster, and run `skein rehearsal end` first'
        if (isRehearsal(store.view()))
          throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'rehearsal', reason: 'not-applicable' })
        await mark(stored, context)
        await changes.pass(async () => {
          const { id: _, isPaused, ...settings } = scheduledTarget(deps).schedule
          const [sinceMs, updatedAtMs] = [clock.wallMs(), clock.wallMs()]
          if (isPaused) await submit([{ op: 'backups.schedule', schedule: { ...settings, sinceMs, updatedAtMs } }], context)
        })
      }),
    'backups.unschedule': (_, context) =>
      once(context, () => changes.pass(() => submit([{ op: 'backups.unschedule' }], context))),
  }
}

/**
 * Omitted rules keep their current values. The call may be repeated just to change credentials, and the default rules would then
 * delete backups that the current ones keep.
 */
function rulesAfter(named: Pick<BackupScheduleSpec, Rule>, was: ScheduleRecord | undefined): Pick<ScheduleRecord, Rule> {
  const present = was ?? { ...scheduleDefaults, timezone: defaultTimezone }
  const { cron = present.cron, timezone = present.timezone, prune = was?.prune } = named
  return { cron, timezone, keep: { ...present.keep, ...withoutUndefined({ ...named.keep }) }, ...(prune === false && { prune }) }
}

function rejectBadTimes({ cron, timezone }: Pick<ScheduleRecord, Rule>): void {
  for (const [option, fault] of Object.entries({ cron: cronFault(cron), timezone: timezoneFault(timezone) }))
    if (fault !== undefined) throw invalidOption(option, `${option}: ${fault}`, undefined)
}

/** Calls for one directory take turns, or each would give a new directory a marker of its own. */
function createSerialMarker(deps: FeatureDeps): (location: BackupTarget, signal: AbortSignal) => Promise<string> {
  const locks = new Map<string, Semaphore>()
  return async (location, signal) => {
    const [was, id] = [deps.store.view().backupSchedule(), idOfTarget(location)]
    // The scheduled directory must get no new marker while its mount is missing.
    const target =
      was?.target === id ? guardedTarget(deps, { ...unsealTarget(deps, was), ...location }) : targetOf(deps, location)
    const isInUse = was?.target === id && !was.isPaused
    const hasSameKeys = isInUse && unsealTarget(deps, was).s3?.accessKeyId === location.s3?.accessKeyId
    const mark = () => markTarget(deps, target, { isInUse, hasSameKeys, signal })
    if (!isDirectory(location.url)) return await mark()
    const lock = locks.get(id) ?? new Semaphore(1)
    locks.set(id, lock)
    try {
      return await lock.pass(mark)
    } finally {
      if (lock.isIdle) locks.delete(id)
    }
  }
}

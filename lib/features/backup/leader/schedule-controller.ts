/**
 * Takes scheduled off-site backups on the leader. A run is one backup, and the target is the directory or bucket that stores it.
 * Between backups, the leader lists the target, verifies the latest backup, and deletes expired ones.
 */

import { dayMs } from '../../../base/clock.js'
import { isSkeinError, messageOf } from '../../../base/errors.js'
import { type ControllerLoop, controllerLoop } from '../../../control/manager/controllers/controller.js'
import type { FeatureDeps } from '../../../control/manager/feature-list.js'
import type { WorkProgress } from '../../../control/manager/work-progress.js'
import { checksumOf, checksumOfFiles, knownBackups, newestHolders } from '../../../model/data/known-backups.js'
import { type BackupHistory, nextRunMs, type ScheduleRecord } from '../../../model/data/off-site.js'
import type { Op } from '../../../protocol/store/command.js'
import { projectChecksums } from '../../../protocol/store/resources/stack/queries.js'
import { contentsOf } from '../off-site/contents.js'
import { type ListedBackup, pinnedName } from '../off-site/layout.js'
import { completeRun } from '../off-site/manifest.js'
import { listRuns, objectsIn, verifyRun } from '../off-site/read-run.js'
import { expiredRuns, removeRun } from '../off-site/retention.js'
import { type ObjectStore, throwIfAborted } from '../off-site/target.js'
import { writeRun } from '../off-site/write-run.js'
import { forgetOps, lostBackups } from './known-ops.js'
import { neededOutputs, savedBindings } from './plan.js'
import { plannedFiles } from './project-files.js'
import { guardedTarget, type StoredTarget, trackedTarget, unsealTarget } from './stored-target.js'

/** The leader lists the target this often, and so notices a run that was deleted or has failed a verification. */
const checkIntervalMs = 3_600_000
const verifyEveryMs = 7 * dayMs
/** The wall clock may be set, or the host suspended, during a longer sleep. */
const sleepMaxMs = 60_000
/** A failure is stored in the log, and may name many volumes. */
const failureCharsMax = 2_000

/** @param requests Tracks the requests to the target. */
export function backupScheduleController(deps: FeatureDeps, requests: WorkProgress): ControllerLoop {
  const { store, clock } = deps
  let checkAtMs = clock.now() + sleepMaxMs
  return controllerLoop(deps, {
    name: 'backups',
    subscribe: (wake) => [store.onWrite(['backupSchedule'], wake)],
    async round({ view, signal }) {
      const schedule = view.backupSchedule()
      if (schedule === undefined || schedule.isPaused) return undefined
      const untilRunMs = nextRunMs(schedule, view.backupHistory(), clock.wallMs()) - clock.wallMs()
      const waitMs = Math.min(untilRunMs, checkAtMs - clock.now(), sleepMaxMs)
      if (waitMs > 0) return { againMs: waitMs }
      const replaced = new AbortController()
      const unwatch = store.onWrite(['backupSchedule'], () => {
        if (store.view().backupSchedule()?.target !== schedule.target) replaced.abort()
      })
      try {
        const round = new ScheduleRound(deps, schedule, requests, AbortSignal.any([signal, replaced.signal]))
        await round.check({ mayPrune: untilRunMs <= 0 && (await round.run()) })
        checkAtMs = clock.now() + checkIntervalMs
      } catch (error) {
        if (!replaced.signal.aborted) throw error
      } finally {
        unwatch()
      }
      return { againMs: 0 }
    },
  })
}

/** One backup or check. Errors of the target are recorded in the store, so only a failure to record is thrown. */
class ScheduleRound {
  readonly #deps: FeatureDeps
  readonly #schedule: ScheduleRecord
  readonly #signal: AbortSignal
  readonly #stored: StoredTarget
  readonly #target: ObjectStore

  constructor(deps: FeatureDeps, schedule: ScheduleRecord, requests: WorkProgress, signal: AbortSignal) {
    this.#deps = deps
    this.#schedule = schedule
    this.#signal = signal
    this.#stored = unsealTarget(deps, schedule)
    this.#target = trackedTarget(guardedTarget(deps, this.#stored), requests)
  }

  /** Resolves with true if the run is complete. */
  async run(): Promise<boolean> {
    const [{ clock, logger, control }, { salt, key }, target, signal] = [this.#deps, this.#stored, this.#target, this.#signal]
    const { running: cut, ended } = this.#history
    const begin = async (running: string): Promise<void> => {
      // An earlier leader's run may take the space that this run needs.
      const isLeft = cut && (await listRuns(target, signal)).some(({ name, state }) => name === cut && state === 'unfinished')
      if (isLeft) await removeRun(target, cut, signal).catch(() => undefined) // it is cleared later, as an abandoned run
      await this.#record({ running })
    }
    const onRetry = (error: unknown) => logger.warn({ why: this.#failureOf(error) }, 'the backup target is failing; retrying')
    try {
      const { manifest, sizeBytes } = await writeRun({
        caller: control(),
        clock,
        target,
        key: { salt, key },
        signal,
        begin,
        onRetry,
      })
      const backup = { run: manifest.run, target: this.#schedule.target, atMs: manifest.startedAtMs, ...contentsOf(manifest) }
      await this.#submit([{ op: 'backups.remember', backup }])
      const { name: run, leftOut, warnings } = completeRun(manifest, sizeBytes)
      const atMs = clock.wallMs()
      logger.info({ run, sizeBytes }, 'a scheduled backup is complete')
      if (leftOut.length + warnings.length > 0) logger.warn({ run, leftOut, warnings }, 'the backup leaves data out')
      await this.#record({
        running: '',
        ended: { atMs, failure: '', failures: 0 },
        succeeded: { run, atMs },
        good: { run, target: this.#schedule.target, atMs: manifest.startedAtMs, sizeBytes },
        saved: backup.saved,
      })
      return true
    } catch (error) {
      const failure = this.#failureOf(error)
      logger.warn({ why: failure }, 'a scheduled backup has failed')
      await this.#record({ running: '', ended: { atMs: clock.wallMs(), failure, failures: (ended?.failures ?? 0) + 1 } })
      return false
    }
  }

  /**
   * Verifies, updates the records from the target, and applies retention. Complete backups are deleted only after a new complete
   * one, and only after any verification that is due.
   */
  async check({ mayPrune }: { readonly mayPrune: boolean }): Promise<void> {
    const { store, clock, cluster } = this.#deps
    await this.#verify()
    const known = knownBackups(this.#history)
    const listed = await listRuns(this.#target, this.#signal).catch(() => undefined) // the next run reports a fault
    if (listed === undefined) return
    const runs = listed.map(
      (run): ListedBackup => (run.name === this.#history.verified?.damaged ? { ...run, state: 'damaged' } : run),
    )
    await this.#submit(forgetOps(store.view(), lostBackups(known, this.#schedule.target, runs)))
    await this.#updateLastGoodRun(runs.filter((run) => run.cluster === cluster))
    const isSound = mayPrune && !this.#history.verified?.failure
    // The rules may have changed during the run. If they change during the removals, the next run removes the rest.
    const rules = store.view().backupSchedule()
    if (rules === undefined || rules.prune === false) return
    const here = knownBackups(this.#history).filter(({ target }) => target === this.#schedule.target)
    const bindings = savedBindings(store.view())
    const volumes = [...bindings.map((binding) => checksumOf({ binding })), ...neededOutputs(store.view(), bindings)]
    const down = plannedFiles(store.view()).flatMap((each) => (each.isDown ? checksumOfFiles(each) : []))
    // For each current volume, command output and project path, the newest backup that contains it is kept whatever its age.
    const needed = newestHolders(here, [...projectChecksums(store.view()), ...down, ...volumes]).map(({ run }) => run)
    const expired = expiredRuns(runs, { ...rules, cluster, needed, wallMs: clock.wallMs() })
    let failure = ''
    try {
      for (const { name, state } of expired) {
        if (store.view().backupSchedule() !== rules) return
        if (!isSound && state === 'complete') continue
        // It may have been pinned during the earlier removals.
        if (state !== 'unfinished' && (await objectsIn(this.#target, name, this.#signal)).has(pinnedName)) continue
        await removeRun(this.#target, name, this.#signal)
        await this.#submit(forgetOps(store.view(), [name]))
      }
    } catch (error) {
      failure = this.#failureOf(error)
    }
    if (failure || (isSound && this.#history.pruned?.failure)) await this.#record({ pruned: { atMs: clock.wallMs(), failure } })
  }

  /** After a failure, each new run is verified until one is intact. */
  async #verify(): Promise<void> {
    const [{ succeeded, verified }, { clock }] = [this.#history, this.#deps]
    if (succeeded === undefined) return
    const isRetried = verified?.failure && (verified.atMs < succeeded.atMs || this.#history.good?.run === succeeded.run)
    const lastMs = verified?.atMs ?? 0
    if (!isRetried && lastMs >= this.#schedule.sinceMs && clock.wallMs() < lastMs + verifyEveryMs) return
    try {
      await verifyRun(this.#target, { key: this.#stored, run: succeeded.run, signal: this.#signal })
    } catch (error) {
      // The schedule has a new key or target, and its next run is verified.
      if (isSkeinError(error, 'ERR_SKEIN_LOCKED') || isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) return
      const damaged = isSkeinError(error, 'ERR_SKEIN_CORRUPT') && { damaged: succeeded.run }
      return await this.#record({ verified: { failure: this.#failureOf(error), atMs: clock.wallMs(), ...damaged } })
    }
    await this.#record({ verified: { failure: '', atMs: clock.wallMs() } })
  }

  /** Updates the record of the last good backup to match what the target really has. */
  async #updateLastGoodRun(own: readonly ListedBackup[]): Promise<void> {
    const [{ good, verified }, { target }] = [this.#history, this.#schedule]
    const newest = own.find(({ state }) => state === 'complete')
    const [run, atMs] = [newest?.name ?? '', newest?.startedAt.getTime() ?? 0]
    // Backup names sort by time, so the recorded backup is lost if the newest complete one sorts before it.
    const isLost = good?.target === target && run < good.run
    if (!isLost && atMs <= (good?.atMs ?? 0)) return
    const how = own.some(({ name, state }) => name === good?.run && state === 'damaged')
      ? 'is damaged'
      : 'is gone from the target'
    const failure = verified?.failure || `the backup ${good?.run} ${how}`
    await this.#record({
      good: { run, target, atMs, sizeBytes: newest?.sizeBytes ?? 0 },
      ...(isLost && { verified: { ...verified, atMs: this.#deps.clock.wallMs(), failure } }),
    })
  }

  /**
   * The replicated status: `good` is the newest complete, undamaged backup, `running` the scheduled one in progress, `ended` the
   * last attempt, and `succeeded` the last complete scheduled one. An empty string means no backup, or no failure.
   */
  get #history(): BackupHistory {
    return this.#deps.store.view().backupHistory()
  }

  async #record(history: BackupHistory): Promise<void> {
    await this.#submit([{ op: 'backups.record', target: this.#schedule.target, history }])
  }

  async #submit(ops: readonly Op[]): Promise<void> {
    throwIfAborted(this.#signal)
    if (ops.length > 0) await this.#deps.store.submit(ops, { by: 'leader', signal: this.#signal })
  }

  /** Viewers and the webhook read this message, so it does not name the target. */
  #failureOf(error: unknown): string {
    throwIfAborted(this.#signal)
    const { url } = this.#target
    return messageOf(error).replaceAll(`${url}/`, '').replaceAll(url, 'the target').slice(0, failureCharsMax).toWellFormed()
  }
}

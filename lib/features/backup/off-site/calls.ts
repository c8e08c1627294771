/**
 * The methods of `cluster.backups` that do work in the client's process: making an off-site backup (a "run"), and deriving the
 * encryption key for a schedule. The target is the bucket or directory that stores the backups. Loaded on first use.
 */

import { timerMaxMs } from '../../../base/clock.js'
import { messageOf, SkeinError } from '../../../base/errors.js'
import { withoutUndefined } from '../../../base/required-defined.js'
import type { ClientDeps } from '../../../control/client/calls.js'
import { rejectNonBooleans, Workflow } from '../../../control/client/workflow.js'
import { scheduleDefaults } from '../../../model/data/off-site.js'
import { rejectUnknownOptionsIn } from '../../../model/options.js'
import type { Call } from '../../../protocol/contract/call.js'
import { rejectUnknownOptions, signalOf } from '../../../protocol/contract/call-options.js'
import type {
  BackupEvent,
  BackupRun,
  BackupRunOptions,
  BackupScheduleSpec,
  BackupTarget,
  SealedTarget,
} from '../../../protocol/contract/data/off-site.js'
import type { LongCall } from '../../../protocol/contract/waiting.js'
import { keyFromPassphrase } from '../../../protocol/security/index.js'
import { contentsOf } from './contents.js'
import { retentionOf } from './forecast.js'
import { completeRun } from './manifest.js'
import { idOfTarget, openTarget, resolveTarget } from './open-target.js'
import { earlierKey, listRuns } from './read-run.js'
import { writeRun } from './write-run.js'

export { presentStoredRun } from './layout.js'
export { listRuns, verifyRun } from './read-run.js'
export { presentBackupPlan } from './write-run.js'
export { openTarget }

/** Limits the check of the passphrase against the last backup. A client that sets a schedule may be unable to reach the target. */
const inspectTimeoutMs = 5_000

export async function runOffSiteBackup(deps: ClientDeps, input: SealedTarget, options?: BackupRunOptions): Promise<BackupRun> {
  const { onRetry, pin, ...o } = options ?? {}
  rejectNonBooleans('backups.run', { pin })
  const flow = new Workflow<BackupEvent>(deps, 'backups.run', o as LongCall<unknown>, ['onRetry', 'pin'])
  rejectUnknownOptions(flow.name, input, ['url', 's3', 'passphrase'])
  const { caller, clock, call } = deps
  const location = resolveTarget(input)
  const late = new AbortController()
  const { key, warnings } = await keyFor(deps, { ...location, passphrase: input.passphrase }, o)
  const signal = AbortSignal.any([late.signal, o.signal ?? [], caller.stopping ?? []].flat())
  const cancel = flow.remainingMs && clock.after(Math.min(flow.remainingMs, timerMaxMs), () => late.abort())
  try {
    const target = openTarget(location, clock)
    const { manifest, sizeBytes } = await writeRun({
      caller,
      clock,
      target,
      key,
      signal,
      onRetry,
      pin,
      emit: (event) => flow.emit(event),
    })
    const report = {
      name: manifest.run,
      target: idOfTarget(location),
      atMs: manifest.startedAtMs,
      sizeBytes,
      ...contentsOf(manifest),
    }
    const all = [...warnings, ...manifest.warnings]
    await call('backups.report', report, signalOf(o)).catch((error) =>
      all.push(`the cluster has not recorded this backup: ${messageOf(error)}`),
    )
    const done = completeRun({ ...manifest, warnings: all }, sizeBytes)
    if (pin) return { ...done, isPinned: true }
    // The backup is complete, so a failure here must not fail the call.
    const retention = await forecast(deps, location, done, signal).catch(() => undefined)
    return { ...done, ...(retention && { retention }) }
  } catch (cause) {
    if (!late.signal.aborted) throw cause
    const detail = { what: flow.name, timeoutMs: o.deadlineMs ?? 0 }
    throw new SkeinError('ERR_SKEIN_TIMEOUT', `${flow.name}: the time ran out before the backup was complete`, detail, { cause })
  } finally {
    if (cancel) cancel()
  }
}

/** Predicts what retention will do with this backup. Undefined unless the schedule deletes old backups at this location. */
async function forecast({ call, clock }: ClientDeps, location: BackupTarget, done: BackupRun, signal: AbortSignal) {
  const { schedule } = await call('backups.status', {}, { signal })
  if (schedule?.url !== location.url || schedule.prune === false) return undefined
  return retentionOf(await listRuns(openTarget(location, clock), signal), done, schedule)
}

/** Resolves with warnings. */
export async function scheduleBackups(deps: ClientDeps, spec: BackupScheduleSpec, o: Call): Promise<readonly string[]> {
  rejectUnknownOptions('backups.schedule', spec, ['url', 's3', 'passphrase', 'cron', 'timezone', 'keep', 'prune'])
  const { url, s3 } = resolveTarget(spec)
  rejectUnknownOptionsIn('keep', spec.keep, Object.keys(scheduleDefaults.keep))
  const { cron, timezone, prune, passphrase } = spec
  const rules = withoutUndefined({ cron, timezone, prune, keep: withoutUndefined({ ...spec.keep }) })
  const { key, warnings } = await keyFor(deps, { url, s3, passphrase }, o)
  await deps.call('backups.schedule', { url, s3: withoutUndefined({ ...s3 }), ...key, ...rules }, o)
  const expiring = 'a session token expires, and backups fail from then on; give the schedule a long-term access key'
  return s3.sessionToken === undefined ? warnings : [...warnings, expiring]
}

/**
 * Derives the encryption key. The user types the passphrase only once, so it is tried on the cluster's last backup to detect a
 * typo. If it decrypts that backup, the same key is reused.
 */
async function keyFor({ call, clock }: ClientDeps, { passphrase, ...location }: SealedTarget, o: Call | undefined) {
  const { cluster } = await call('status', {}, signalOf(o))
  const late = new AbortController()
  const cancel = clock.after(inspectTimeoutMs, () => late.abort())
  const signal = AbortSignal.any([late.signal, o?.signal ?? []].flat())
  // Errors from the target are ignored here, because the first write reports them.
  const findKey = async () => earlierKey(openTarget(location, clock), cluster, { passphrase, signal })
  const earlier = await findKey().catch(() => undefined)
  cancel()
  const warning = "this passphrase does not decrypt the cluster's last backup there; if it is mistyped, repeat the command"
  const key = typeof earlier === 'object' ? earlier : await keyFromPassphrase(passphrase)
  return { key, warnings: earlier === 'other' ? [warning] : [] }
}

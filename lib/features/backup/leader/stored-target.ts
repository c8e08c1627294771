/**
 * How the leader stores, opens and checks the backup schedule's target, which is an S3 bucket or a directory. The location,
 * credentials and backup key are kept encrypted ("sealed") in the cluster state.
 *
 * The marker is a file with a random id in the target. Managers compare it to confirm that they all see the same directory.
 */
import { randomUUID } from 'node:crypto'
import { abortable } from '../../../base/async/abort.js'
import { toBytes } from '../../../base/bytes.js'
import { isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import { decode, encode } from '../../../base/wire/codec.js'
import type { CallContext } from '../../../control/manager/api/handlers.js'
import type { FeatureDeps } from '../../../control/manager/feature-list.js'
import type { WorkProgress } from '../../../control/manager/work-progress.js'
import { type ScheduleRecord, scheduleId } from '../../../model/data/off-site.js'
import { headOf } from '../../../protocol/contract/call-options.js'
import type { BackupTarget } from '../../../protocol/contract/data/off-site.js'
import type { PassphraseKey } from '../../../protocol/security/index.js'
import { noSchedule } from '../../../protocol/store/resources/backup/ops.js'
import { markerKey, runsFolder } from '../off-site/layout.js'
import { isDirectory, openTarget } from '../off-site/open-target.js'
import { type ObjectStore, requireListed, targetFault } from '../off-site/target.js'

export interface StoredTarget extends BackupTarget, PassphraseKey {
  readonly marker: string
}

export function sealTarget({ sealSecret }: FeatureDeps, stored: StoredTarget): Uint8Array {
  return sealSecret(scheduleId, encode(stored))
}

export function unsealTarget({ openSecret }: FeatureDeps, schedule: ScheduleRecord): StoredTarget {
  return decode(openSecret(schedule), 1024 * 1024) as StoredTarget
}

/** @throws {SkeinError} ERR_SKEIN_NOT_FOUND */
export function scheduledTarget(deps: FeatureDeps): { readonly schedule: ScheduleRecord; readonly stored: StoredTarget } {
  const schedule = deps.store.view().backupSchedule()
  if (schedule === undefined) throw noSchedule()
  return { schedule, stored: unsealTarget(deps, schedule) }
}

/** Ignores this manager's environment variables, so that every leader reaches the same target. */
export function targetOf({ clock }: FeatureDeps, input: BackupTarget): ObjectStore {
  return openTarget(input, clock, {})
}

/**
 * Opens the target. For a directory, the marker is checked before each write and listing, so that nothing is written to the local
 * disk while the directory is not mounted.
 */
export function guardedTarget(deps: FeatureDeps, stored: StoredTarget): ObjectStore {
  const target = targetOf(deps, stored)
  if (!isDirectory(stored.url)) return target
  const check = async (signal: AbortSignal | undefined): Promise<void> => {
    if ((await markerOf(target, signal)) === stored.marker) return
    const reason = `${deps.status().name} does not see the schedule's ${markerKey} there; mount the directory on every manager, or unschedule first for a new disk`
    throw targetFault(target.url, reason)
  }
  return {
    ...target,
    put: (key, parts, signal) => check(signal).then(() => target.put(key, parts, signal)),
    list: (prefix, signal) => check(signal).then(() => target.list(prefix, signal)),
  }
}

/** A request to a directory has no time limit, and never ends while its mount hangs. */
export function trackedTarget(target: ObjectStore, requests: WorkProgress): ObjectStore {
  const { url } = target
  return {
    url,
    put: (...args) => requests.track(url, () => target.put(...args)),
    get: (...args) => requests.track(url, () => target.get(...args)),
    list: (...args) => requests.track(url, () => target.list(...args)),
    delete: (...args) => requests.track(url, () => target.delete(...args)),
  }
}

/**
 * Gives up on a target a little before the call's deadline, so that the reason still reaches the caller.
 * @throws {SkeinError} ERR_SKEIN_STORAGE
 */
export async function callBeforeDeadline<T>(
  { clock }: FeatureDeps,
  url: string,
  context: CallContext,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const late = new AbortController()
  const cancel = clock.after(0.9 * context.deadlineMs, () => late.abort())
  const signal = AbortSignal.any([late.signal, context.signal ?? []].flat())
  try {
    return await abortable(work(signal), signal, 'the request to the target') // a hung mount ignores the signal
  } catch (error) {
    throw late.signal.aborted ? targetFault(url, "no response came within the call's deadline") : error
  } finally {
    cancel()
  }
}

export async function markerOf(target: ObjectStore, signal: AbortSignal | undefined): Promise<string> {
  return Buffer.from((await target.get(markerKey, signal))?.subarray(0, 100) ?? []).toString()
}

/**
 * Writes the marker and resolves with it. Checks that the leader can write and list, and that every manager sees the same
 * directory.
 * With `isInUse`, unreachable managers are tolerated: an app must be able to set the same schedule at each start, and each write
 * checks the marker anyway. With `hasSameKeys`, the bucket's credentials have passed this check before.
 * @throws {SkeinError} ERR_SKEIN_STORAGE, ERR_SKEIN_PRECONDITION
 */
export async function markTarget(
  deps: FeatureDeps,
  target: ObjectStore,
  { isInUse, hasSameKeys, signal }: { readonly isInUse: boolean; readonly hasSameKeys?: boolean; readonly signal: AbortSignal },
): Promise<string> {
  const { url } = target
  const found = await markerOf(target, signal)
  const marker = found || `${randomUUID()}\n`
  await target.put(markerKey, [toBytes(marker)], signal).catch(async (error: unknown) => {
    if (found === '' || isDirectory(url) || !/ObjectLocked/.test(messageOf(error))) throw error
    // A bucket lock forbids overwriting, so only a new object shows that new credentials may write. It cannot be deleted either.
    if (!hasSameKeys) await probeBucket(target, signal)
  })
  await target.list(runsFolder, signal)
  if (!isDirectory(url)) await checkBucketListing(target, signal)
  for (const id of isDirectory(url) ? deps.managers().filter((each) => each !== deps.node) : []) {
    const reason = await deps.forward(id, 'backups.marker', { url }, headOf('backups.schedule', { signal })).then(
      (seen) => (seen === marker ? undefined : 'does not see the same directory; mount it there, or use an s3: URL'),
      (error: unknown) =>
        isInUse && !isSkeinError(error, 'ERR_SKEIN_STORAGE')
          ? undefined
          : `cannot confirm that it sees the directory: ${messageOf(error)}`,
    )
    if (reason === undefined) continue
    const message = `${url}: any manager can become the leader, and ${deps.store.view().node(id)?.name ?? id} ${reason}`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'marker', reason: 'misconfigured' })
  }
  return marker
}

async function checkBucketListing(bucket: ObjectStore, signal: AbortSignal): Promise<void> {
  const listed = await bucket.list(markerKey, signal).catch(() => [])
  if (listed.some(({ key }) => key === markerKey)) return
  // Some servers list only whole folders, and a policy may allow only the folder of the backups.
  await probeBucket(bucket, signal)
}

async function probeBucket(bucket: ObjectStore, signal: AbortSignal): Promise<void> {
  const probe = `${runsFolder}probe-${randomUUID()}`
  await bucket.put(probe, [toBytes('\n')], signal)
  await requireListed(bucket, probe, signal)
  await bucket.delete(probe, signal).catch(() => undefined) // a key that may not delete still makes backups
}

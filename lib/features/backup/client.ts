/**
 * The client's backup API. `cluster.backup` streams the cluster state as one encrypted file. `cluster.backups` manages off-site
 * backups, which also include volume data and are written to a target: a directory or an S3 bucket.
 */
import { abortedError, isSkeinError } from '../../base/errors.js'
import { isDisconnect } from '../../base/retry.js'
import type { ClientDeps } from '../../control/client/calls.js'
import { rejectNonBooleans } from '../../control/client/workflow.js'
import { allNamespaces, defaultNamespace } from '../../model/tenants/namespace.js'
import type { Call } from '../../protocol/contract/call.js'
import { rejectUnknownOptions, withoutRequestId } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { ControlCaller } from '../../protocol/contract/control.js'
import type { BackupOptions } from '../../protocol/contract/data/backup.js'
import { type BackupSchedule, scheduleSupersededError } from '../../protocol/contract/data/off-site.js'
import { keyFromPassphrase } from '../../protocol/security/index.js'
import { omissionsOfFile } from './file-omissions.js'

/** Attempts before the first byte. Managers stop one after another in a rolling upgrade, which must not fail a backup. */
const triesMax = 5

/** The default deadline of calls for which the leader contacts the target, since it retries for some time. */
const targetWithinMs = 120_000

export function backupClient(
  deps: ClientDeps & { readonly namespace?: string | undefined },
): Pick<Cluster, 'backup' | 'backups'> {
  const { caller, call } = deps
  const loaded = () => import('./off-site/calls.js')
  const withTargetDeadline = (o: Call | undefined): Call => ({ ...o, deadlineMs: o?.deadlineMs ?? targetWithinMs })
  const schedule = async (o: Call | undefined): Promise<BackupSchedule> => {
    const status = await call('backups.status', {}, withoutRequestId(o))
    if (status.schedule === undefined) throw scheduleSupersededError()
    return status.schedule
  }
  const { namespace = defaultNamespace } = deps
  const scopeWarnings = [defaultNamespace, allNamespaces].includes(namespace)
    ? []
    : [`a backup holds the data and secrets of all namespaces, not only those of ${namespace}; do not give it to a tenant`]
  return {
    async *backup(o) {
      yield* downloadBackup(caller, o)
      for (const text of [...scopeWarnings, ...(await omissionsOfFile(deps, o))]) deps.warn(o, 'backup', text)
    },
    backups: {
      async run(target, o) {
        const done = await (await loaded()).runOffSiteBackup(deps, target, o)
        return scopeWarnings.length === 0 ? done : { ...done, warnings: [...scopeWarnings, ...done.warnings] }
      },
      plan: async (o) => (await loaded()).presentBackupPlan(await call('backups.plan', {}, o)),
      async schedule(spec, o) {
        const warnings = await (await loaded()).scheduleBackups(deps, spec, withTargetDeadline(o))
        return { ...(await schedule(o)), warnings: [...scopeWarnings, ...warnings] }
      },
      resume: (o) => call('backups.resume', {}, withTargetDeadline(o)).then(() => schedule(o)),
      unschedule: async (o) => void (await call('backups.unschedule', {}, o)),
      list: (o) => call('backups.list', {}, withTargetDeadline(o)),
      pin: async (name, o) => void (await call('backups.pin', { name, isPinned: true }, withTargetDeadline(o))),
      unpin: async (name, o) =>
        void (await call('backups.pin', { name, isPinned: false }, withTargetDeadline(o), { name: 'backups.unpin' })),
      status: (o) => call('backups.status', {}, o),
    },
  }
}

/** The key is derived here, so the manager never sees the passphrase. */
export async function* downloadBackup(caller: ControlCaller, o: BackupOptions): AsyncGenerator<Uint8Array> {
  rejectUnknownOptions('backup', o, ['passphrase', 'images', 'signal', 'onWarning'] satisfies (keyof BackupOptions)[])
  const { passphrase, images, signal } = o
  rejectNonBooleans('backup', { images })
  const { salt, key } = await keyFromPassphrase(passphrase)
  let isBegun = false
  for (let tries = 1; ; tries++) {
    try {
      for await (const piece of caller.stream('backup', { salt, key, ...(images && { images }) }, signal)) {
        isBegun = true
        yield piece
      }
      break
    } catch (error) {
      // Each manager produces a different file, so a partial backup cannot be resumed elsewhere.
      const mayGoOn = !isBegun && tries < triesMax && isDisconnect(error) && !isSkeinError(error, 'ERR_SKEIN_UNREACHABLE')
      if (!mayGoOn) throw error
    }
  }
  // An aborted stream ends without an error and would look complete.
  if (signal?.aborted) throw abortedError('backup', 'backup: aborted', signal.reason)
}

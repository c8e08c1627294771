/**
 * Builds the client's warnings about the volumes and images that a backup file does not contain, unless scheduled off-site
 * backups cover them.
 */
import { listSome } from '../../base/text/list-some.js'
import type { ClientCalls } from '../../control/client/calls.js'
import { qualifiedName } from '../../model/tenants/namespace.js'
import type { BackupOptions } from '../../protocol/contract/data/backup.js'

/** The file is complete by now, so it must not wait long for these responses. */
const requestTimeoutMs = 15_000

export async function omissionsOfFile({ call }: ClientCalls, { images, signal }: BackupOptions): Promise<readonly string[]> {
  const o = { signal, deadlineMs: requestTimeoutMs }
  // These calls fail without a leader, which the backup itself does not need.
  const [status, plan, stored] = await Promise.all([
    call('backups.status', {}, o).catch(() => undefined),
    call('backups.plan', {}, o).catch(() => undefined),
    images ? undefined : call('images.list', {}, o).catch(() => undefined),
  ])
  const isCovered = status?.lastGood !== undefined && ['waiting', 'running'].includes(status.schedule?.state ?? '')
  // A binding is the record of one volume. `isUnchanged` marks an uploaded folder that no task has changed, whose files the
  // backup does contain.
  const volumes = (plan?.bindings ?? [])
    .filter(({ isUnchanged }) => !isUnchanged)
    .map((each) => qualifiedName(each, each.name))
    .filter((name) => !isCovered || status?.unsaved?.includes(name))
  const names = isCovered ? [] : (stored?.items ?? []).map((each) => qualifiedName(each, each.name))
  return [
    ...(volumes.length > 0
      ? [`a backup file holds no volume data, so it lacks ${listSome(volumes)}; skein backup --to URL includes it`]
      : []),
    ...(names.length > 0
      ? [`the backup file lacks the stored images ${listSome([...new Set(names)])}; --images includes them`]
      : []),
  ]
}

/** Describes what a restored cluster does that its operator may not expect. Pure. */

import { listSome } from '../../base/text/list-some.js'
import { nameKey } from '../../model/apps/lease.js'
import type { Service } from '../../model/spec/service.js'
import { isSkipped } from '../../model/tasks/short-runs.js'
import { qualifiedName } from '../../model/tenants/namespace.js'
import { isRehearsal } from '../../protocol/store/resources/cluster/rebuild.js'
import { byRestore } from '../../protocol/store/resources/release/lost-data.js'
import type { StoreView } from '../../protocol/store/view.js'

/**
 * @param created When the backup was made.
 * @param repeated The services whose finished work runs again.
 */
export function restoreWarnings(
  view: StoreView,
  created: string,
  nowMs: number,
  repeated: readonly Service[] = [],
): readonly string[] {
  const namesOf = (services: readonly Service[]) => services.map((each) => qualifiedName(each, each.spec.name))
  const skipped = namesOf([...view.services()].filter(isSkipped))
  const stopped = namesOf([...view.services()].filter((each) => each.stopped?.by === byRestore))
  const keys = [...view.accessKeys()].flatMap((key) =>
    (key.expiresAtMs ?? Infinity) > nowMs ? qualifiedName(key, key.name) : [],
  )
  return [
    repeated.length > 0 && `this finished work runs again, and may overwrite restored data: ${namesOf(repeated).join(', ')}`,
    skipped.length > 0 &&
      `these jobs had completed, and do not run again: ${skipped.join(', ')}; if their data is lost, run them with skein service restart, or restore into an empty directory with --no-skip-completed-jobs`,
    stopped.length > 0 &&
      `these services may have completed, and stay stopped: ${stopped.join(', ')}; start those that should run with skein service start`,
    keys.length > 0 &&
      `these access keys work again, even if they were revoked after ${created}: ${listSome(keys)}; check skein access ls, and repeat skein access revoke`,
    rehearsalWarning(view),
  ].flatMap((text) => text || [])
}

/** Warns about waiting queue jobs in a rehearsal (a test restore), which pauses services but not their queues. */
export function rehearsalWarning(view: StoreView): string | undefined {
  if (!isRehearsal(view)) return undefined
  const queues = [...view.queues.all()].flatMap((queue) => {
    const index = view.queues.index(nameKey(queue))
    const jobs = index.count('waiting') + index.count('delayed') + index.count('blocked')
    return jobs === 0 || queue.isPaused ? [] : `${jobs} in ${qualifiedName(queue, queue.name)}`
  })
  if (queues.length === 0) return undefined
  return `queue jobs are waiting (${listSome(queues)}), and an app in this test restore runs them with its real secrets; to prevent that, run skein queue pause QUEUE`
}

/** Says what a restored cluster does that its operator may not expect. Pure. */

import { nameKey } from '../../model/apps/lease.js'
import { listOf } from '../../model/nodes/host-measures.js'
import { resolveDependency } from '../../model/spec/order.js'
import type { Service } from '../../model/spec/service.js'
import { qualifiedName } from '../../model/tenants/namespace.js'
import { isRehearsal } from '../../protocol/store/nouns/cluster/rebuild.js'
import type { View } from '../../protocol/store/view.js'

/** The jobs whose current version has succeeded, and that would run again because a backup holds no tasks. */
export function completedJobs(view: View): readonly Service[] {
  return [...view.services()].filter(({ spec, specVersion, runs, reverted }) => {
    const last = runs?.at(-1)
    const isSkipped = reverted?.specVersion === specVersion && reverted.isSkipped
    return spec.mode?.job && !spec.mode.schedule && last?.state === 'succeeded' && last.specVersion === specVersion && !isSkipped
  })
}

/** @param created When the backup was made. */
export function restoreWarnings(view: View, created: string, nowMs: number): readonly string[] {
  const jobs = completedJobs(view).map((job) => qualifiedName(job, job.spec.name))
  const oneShots = awaitedServices(view).map((each) => qualifiedName(each, each.spec.name))
  const keys = [...view.accessKeys()].flatMap((key) =>
    (key.expiresAtMs ?? Infinity) > nowMs ? qualifiedName(key, key.name) : [],
  )
  return [
    jobs.length > 0 &&
      `these completed jobs run again, and may overwrite restored data: ${jobs.join(', ')}; to prevent that, restore into an empty directory with --skip-completed-jobs`,
    oneShots.length > 0 &&
      `these one-shot services run again: ${oneShots.join(', ')}; if one would overwrite restored data, stop it with skein service stop, and deploy without it`,
    keys.length > 0 &&
      `these access keys work again, even if they were revoked after ${created}: ${listOf(keys)}; check skein access ls, and repeat skein access revoke`,
    rehearsalWarning(view),
  ].flatMap((text) => text || [])
}

/** The services that are meant to complete without being jobs, as Compose files write a seed. They have no record of their runs. */
function awaitedServices(view: View): readonly Service[] {
  const awaited = [...view.services()].flatMap(({ spec: { dependsOn = [] }, namespace }) =>
    dependsOn
      .map(resolveDependency)
      .flatMap(
        ({ service, condition }) =>
          (condition === 'service_completed_successfully' && view.serviceByName(service, namespace)) || [],
      ),
  )
  return [...new Set(awaited)].filter(({ spec, stopped }) => spec.mode?.job === undefined && stopped === undefined)
}

/** A rehearsal pauses services, but not the queues that they work on. */
export function rehearsalWarning(view: View): string | undefined {
  if (!isRehearsal(view)) return undefined
  const queues = [...view.queues.all()].flatMap((queue) => {
    const index = view.queues.index(nameKey(queue))
    const jobs = index.count('waiting') + index.count('delayed') + index.count('blocked')
    return jobs === 0 || queue.isPaused ? [] : `${jobs} in ${qualifiedName(queue, queue.name)}`
  })
  if (queues.length === 0) return undefined
  return `queue jobs are waiting (${listOf(queues)}), and an app in this test restore runs them with its real secrets; to prevent that, run skein queue pause QUEUE`
}

/** Describes what a restored cluster does that its operator may not expect. Pure. */

import { nameKey } from '../../model/apps/lease.js'
import { listOf } from '../../model/nodes/host-measures.js'
import { resolveDependency } from '../../model/spec/order.js'
import type { Service } from '../../model/spec/service.js'
import { qualifiedName } from '../../model/tenants/namespace.js'
import { isRehearsal } from '../../protocol/store/resources/cluster/rebuild.js'
import type { StoreView } from '../../protocol/store/view.js'

/** The jobs whose current version has succeeded, and that would run again because a backup holds no tasks. */
export function completedJobs(view: StoreView): readonly Service[] {
  return [...view.services()].filter(({ spec, specVersion, runs, reverted }) => {
    const last = runs?.at(-1)
    // `reverted.isSkipped` marks a job that does not run for this version anyway.
    const isSkipped = reverted?.specVersion === specVersion && reverted.isSkipped
    return spec.mode?.job && !spec.mode.schedule && last?.state === 'succeeded' && last.specVersion === specVersion && !isSkipped
  })
}

/** The value of `Service.stopped.by` for a service that a restore has stopped. */
export const byRestore = 'restore'

/**
 * The services that are never restarted, and whose completion no other service waits for. Compose files often seed a database
 * this way, so they may already have completed.
 */
export function unawaitedOneShots(view: StoreView): readonly Service[] {
  const awaited = awaitedServices(view)
  return [...view.services()].filter((service) => {
    const { spec, stopped } = service
    return spec.restart?.when === 'none' && spec.mode?.job === undefined && stopped === undefined && !awaited.includes(service)
  })
}

/** @param created When the backup was made. */
export function restoreWarnings(view: StoreView, created: string, nowMs: number): readonly string[] {
  const namesOf = (services: readonly Service[]) => services.map((each) => qualifiedName(each, each.spec.name))
  const jobs = namesOf(completedJobs(view))
  const oneShots = namesOf(awaitedServices(view))
  const seeds = namesOf(unawaitedOneShots(view))
  const stopped = namesOf([...view.services()].filter((each) => each.stopped?.by === byRestore))
  const keys = [...view.accessKeys()].flatMap((key) =>
    (key.expiresAtMs ?? Infinity) > nowMs ? qualifiedName(key, key.name) : [],
  )
  return [
    jobs.length > 0 &&
      `these completed jobs run again, and may overwrite restored data: ${jobs.join(', ')}; to prevent that, restore into an empty directory with --skip-completed-jobs`,
    oneShots.length > 0 &&
      `these one-shot services run again: ${oneShots.join(', ')}; if one would overwrite restored data, stop it with skein service stop, and deploy without it`,
    seeds.length > 0 &&
      `these services are never restarted, and run again even if they had completed: ${seeds.join(', ')}; --skip-completed-jobs restores them as stopped`,
    stopped.length > 0 &&
      `these services may have completed, and stay stopped: ${stopped.join(', ')}; start those that should run with skein service start`,
    keys.length > 0 &&
      `these access keys work again, even if they were revoked after ${created}: ${listOf(keys)}; check skein access ls, and repeat skein access revoke`,
    rehearsalWarning(view),
  ].flatMap((text) => text || [])
}

/**
 * The services that are not jobs, but whose completion another service waits for, such as a database seed in a Compose file.
 * Nothing records whether they have run.
 */
function awaitedServices(view: StoreView): readonly Service[] {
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

/** Warns about waiting queue jobs in a rehearsal (a test restore), which pauses services but not their queues. */
export function rehearsalWarning(view: StoreView): string | undefined {
  if (!isRehearsal(view)) return undefined
  const queues = [...view.queues.all()].flatMap((queue) => {
    const index = view.queues.index(nameKey(queue))
    const jobs = index.count('waiting') + index.count('delayed') + index.count('blocked')
    return jobs === 0 || queue.isPaused ? [] : `${jobs} in ${qualifiedName(queue, queue.name)}`
  })
  if (queues.length === 0) return undefined
  return `queue jobs are waiting (${listOf(queues)}), and an app in this test restore runs them with its real secrets; to prevent that, run skein queue pause QUEUE`
}

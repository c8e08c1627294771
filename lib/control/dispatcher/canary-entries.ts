/**
 * The canary fields of the catalog, which is the list of services and tasks that the leader sends to every node's proxy. Proxies
 * use them to split traffic between the versions, and to count each version's requests.
 */

import type { Service } from '../../model/spec/service.js'
import { openCanaryOf, periodOf } from '../../model/tasks/canary.js'
import type { Task } from '../../model/tasks/task.js'
import type { CatalogService, CatalogTask } from '../../model/traffic/catalog.js'
import { canaryRoleOf } from '../../protocol/store/resources/service/canary-role.js'
import type { StoreView } from '../../protocol/store/view.js'

/**
 * Empty unless a canary (the first few tasks of a new version) holds the rollout back. `percent` is its share of the requests.
 * `period` identifies the window in which requests are counted. `isWatched` means that the canaries have had time to start, so a
 * refused connection counts against them.
 */
export function canaryEntryOf(service: Service): Pick<CatalogService, 'canary'> {
  const canary = openCanaryOf(service)
  if (canary === undefined) return {}
  const { percent, stage } = canary
  return { canary: { ...(percent !== undefined && { percent }), period: periodOf(service), isWatched: stage === 'watching' } }
}

/** Changes whenever `canaryMarksOf` may give another answer for a task of the service. */
export function canaryKeyOf(service: Service | undefined): string {
  const { canary, formerCanaries, phase, specVersion } = service?.rollout ?? {}
  if (service === undefined || (canary ?? formerCanaries) === undefined) return ''
  const open = openCanaryOf(service)
  return [specVersion, phase, canary?.stage, open === undefined, open?.percent].join()
}

/**
 * Marks a canary task as `current`, or as `abandoned` if its version has failed or was superseded. Proxies use an `isFailing`
 * task only if no other is healthy, and send no requests to an `isWithheld` one.
 */
export function canaryMarksOf(view: StoreView, task: Task): Pick<CatalogTask, 'canary' | 'isFailing' | 'isWithheld'> {
  const service = view.service(task.service)
  const canary = service && canaryRoleOf(view, service, task.specVersion)
  if (service === undefined || canary === undefined) return {}
  return {
    canary,
    ...(canary === 'abandoned' && { isFailing: true }),
    ...(openCanaryOf(service)?.percent === 0 && { isWithheld: true }),
  }
}

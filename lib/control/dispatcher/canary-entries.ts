/** What the catalog says of a canary, so that proxies can weigh the versions and count their requests. Pure. */

import type { Service } from '../../model/spec/service.js'
import { haveSameProgram } from '../../model/spec/spec-change.js'
import { openCanaryOf, periodOf } from '../../model/tasks/canary.js'
import { hasEnded } from '../../model/tasks/rollout.js'
import type { Task } from '../../model/tasks/task.js'
import type { CatalogService, CatalogTask } from '../../model/traffic/catalog.js'
import type { View } from '../../protocol/store/view.js'

export function canaryEntryOf(service: Service): Pick<CatalogService, 'canary'> {
  const canary = openCanaryOf(service)
  if (canary === undefined) return {}
  const { percent, stage } = canary
  return { canary: { ...(percent !== undefined && { percent }), period: periodOf(service), isWatched: stage === 'watching' } }
}

/** Changes whenever `canaryMarksOf` may give another answer for a task of the service. */
export function canaryKeyOf(service: Service | undefined): string {
  const { canary, phase, specVersion } = service?.rollout ?? {}
  if (service === undefined || canary === undefined) return ''
  const open = openCanaryOf(service)
  return [specVersion, phase, canary.stage, open === undefined, open?.percent].join()
}

export function canaryMarksOf(view: View, task: Task): Pick<CatalogTask, 'canary' | 'isFailing' | 'isWithheld'> {
  const service = view.service(task.service)
  const rollout = service?.rollout
  if (service === undefined || rollout?.canary === undefined || task.specVersion < rollout.canary.fromVersion) return {}
  const [own, current] = [task, service].map(({ specVersion }) => view.spec(service.id, specVersion))
  const isCurrent = task.specVersion >= rollout.specVersion || (own && current && haveSameProgram(own, current))
  const abandoned = { canary: 'abandoned', isFailing: true } as const
  const open = openCanaryOf(service)
  if (open === undefined) return isCurrent || hasEnded(rollout) ? {} : abandoned
  const hasFailed = rollout.phase === 'paused' && !rollout.isPausedByRequest
  return { ...(isCurrent && !hasFailed ? { canary: 'current' } : abandoned), ...(open.percent === 0 && { isWithheld: true }) }
}

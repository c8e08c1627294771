/** Infers the marks of a release that was recorded below the capability `releaseMarks`, in a cluster or in a backup. Pure. */

import { awaitsCompletion, isScheduled } from '../../../../../model/spec/migration.js'
import type { Service, ServiceSpec } from '../../../../../model/spec/service.js'
import { haveSameTemplate } from '../../../../../model/spec/spec-settings.js'
import { isRestorable, type Release, type ReleasedService, type ServiceMarks } from '../../../../../model/stacks/release.js'
import { modeOfService } from '../../../../../model/stacks/stack-mode.js'
import { isProven } from '../../../../../model/tasks/rollout.js'
import { runsOnce, runsToCompletion } from '../../../../../model/tasks/short-runs.js'
import type { StoreView } from '../../../view.js'
import { hasFinished } from '../../service/finished-work.js'
import { hasCompletedTask } from '../../service/version-verdict.js'
import { specsOf } from '../queries.js'

export function withInferredMarks(view: StoreView, release: Release): Release {
  if (release.marks !== undefined || (release.stage === 'writing' && release.run === undefined)) return release
  const all = view.releasesOf(release)
  const isUndone = all.some(
    ({ number, rollbackTo = Infinity }) =>
      rollbackTo < release.number &&
      release.number < number &&
      all.some((each) => each.number === rollbackTo && isRestorable(each)),
  )
  const specs = specsOf(view, release)
  const marks = release.services.map((entry): ServiceMarks => {
    const { digest, id, name, specVersion } = entry
    const [spec, service] = [specs.find((each) => each.name === name), view.service(id)]
    if (spec === undefined) return { digest }
    const idle = isScheduled(spec) || spec.mode?.replicas === 0
    // A scale to zero could turn a failure into a success. The service's own verdict still shows that.
    const verdict = service?.kept?.find((each) => each.specVersion === specVersion)?.verdict ?? 'good'
    const isCovered = isRestorable(release) || (release.outcome === 'succeeded' && release.selection?.includes(name))
    const hasSucceeded = !idle && verdict === 'good' && isCovered
    const own = service && haveSameTemplate(spec, service.spec) ? service : undefined
    const hasRun = runsToCompletion(spec) && service !== undefined && hasCompleted(view, service, entry)
    const isWorker = view.taskCountOfService(id) > 0 && !hasCompletedTask(view, id)
    const finished = hasRun || (own && hasFinished(own)) || (hasSucceeded && mustHaveFinished(spec, specs, isWorker))
    const worked = hasSucceeded || (finished && runsToCompletion(spec)) || (release === all.at(-1) && own && isProven(own))
    const rollback = service?.rollout?.rollback
    const undone = isUndone || (rollback?.from === specVersion && rollback.failure === undefined && own === undefined)
    return { digest, ...(worked && { worked }), ...(idle && { idle }), ...(finished && { finished }), ...(undone && { undone }) }
  })
  // The marks now say whether the services outside a partial deploy have worked.
  const { awaitsOthers, isRestorable: _, ...decided } = release
  return { ...(awaitsOthers && release === all.at(-1) ? decided : release), marks }
}

function hasCompleted(view: StoreView, { id, runs }: Service, { specVersion }: ReleasedService): boolean {
  if (runs !== undefined) return runs.some((run) => run.specVersion === specVersion && run.state === 'succeeded')
  const tasks = [...view.tasksOfService(id)].filter((task) => task.specVersion === specVersion)
  return tasks.length > 0 && tasks.at(-1)?.observed === 'complete'
}

/**
 * Workers restart on failure too, and in Compose mode they are never restarted by default.
 * @param isWorker The service has tasks, and none of them has completed.
 */
function mustHaveFinished(spec: ServiceSpec, others: readonly ServiceSpec[], isWorker: boolean): boolean {
  if (!runsToCompletion(spec)) return spec.preDeploy !== undefined
  const isOneShot = runsOnce(spec) && modeOfService(spec) !== 'compose' && !isWorker
  return spec.mode?.job !== undefined || isOneShot || others.some((each) => awaitsCompletion(each, spec.name))
}

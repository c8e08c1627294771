/**
 * The client's `services.wait`. It waits until the services have converged or stopped, depending on the change named in `after`.
 * After a deploy it also waits for their routes, and warns of likely mistakes.
 */

import { isScheduled } from '../../../model/spec/migration.js'
import { invalidOption } from '../../../protocol/contract/call-options.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { ServiceOutcome, ServiceWaitEvent, ServiceWaitOptions } from '../../../protocol/contract/waiting.js'
import type { ClientDeps } from '../calls.js'
import { goalUnlessStopped, kindOfWrite, type ServiceGoal } from '../follow/goals.js'
import { Workflow } from '../workflow.js'
import { withServingVersions } from './cancelled-updates.js'
import { warnOfImageVolumes } from './image-volumes.js'
import { warnOfLocalSnapshots } from './local-snapshots.js'
import { warnOfRetainedFiles } from './retained-files.js'
import { awaitRoutes } from './routes.js'
import { ServiceOutcomes } from './service-outcomes.js'
import { awaitStops } from './stops.js'
import { reportUnreachableNames } from './unreachable-names.js'

export async function waitForServices(
  deps: ClientDeps,
  input: string | Service | readonly (string | Service)[],
  o: ServiceWaitOptions | undefined,
): Promise<readonly ServiceOutcome[]> {
  const flow = new Workflow<ServiceWaitEvent>(deps, 'services.wait', o, ['after'])
  const after = o?.after
  if (after !== undefined && !['deploy', 'scale', 'restart', 'stop', 'nothing'].includes(after))
    throw invalidOption('after', 'services.wait: after: expected deploy, scale, restart, stop or nothing', after)
  const listed = [input].flat()
  if (listed.some((service) => typeof service !== 'string' && typeof service?.specVersion !== 'number'))
    throw invalidOption('services', 'services.wait: expected names, or services as a write or `get` returns them', undefined)
  const changed: Service[] = []
  for (const each of listed) changed.push(typeof each === 'string' ? await flow.cluster.services.get(each, flow.call) : each)
  if (after === 'stop') return await awaitStops(flow, changed)
  // The current version of a named service may be the result of a rollback, which must not count as a success.
  const named = new Set(changed.filter((service) => !listed.includes(service)).map(({ id }) => id))
  const startsRollout = ({ spec }: Service): boolean => (after === 'restart' ? !isScheduled(spec) : after !== 'scale')
  const goalOf = (service: Service) =>
    after === 'nothing' || (named.has(service.id) && startsRollout(service))
      ? goalOfRollout(service)
      : goalUnlessStopped(after ?? kindOfWrite(service), service)
  const outcomes = new ServiceOutcomes(flow)
  for (const service of after === 'scale' ? await withServingVersions(flow, changed) : changed) outcomes.add(service)
  try {
    if (after === 'nothing') await outcomes.wait(goalOf)
    else {
      // Errors from the advisory checks are ignored. They must neither replace the wait's own error nor fail a finished change.
      await outcomes.wait(goalOf).finally(() => reportUnreachableNames(flow, changed).catch(() => undefined))
      if (after !== 'scale') await awaitRoutes(flow, outcomes.services, after === 'restart' ? 'tasks' : 'routes')
      await warnOfLocalSnapshots(flow, outcomes.services).catch(() => undefined)
      await warnOfRetainedFiles(flow, outcomes.services).catch(() => undefined)
      await warnOfImageVolumes(flow, outcomes.services).catch(() => undefined)
      await outcomes.recheckUntried()
    }
  } catch (error) {
    flow.emit({ type: 'failed', error, services: outcomes.entries() })
    throw error
  }
  return outcomes.entries()
}

/**
 * The state to wait for when the caller did not write the change itself: the outcome of the service's latest rollout. A completed
 * rollout is evaluated as the update that began it was.
 */
function goalOfRollout({ id, specVersion, rollout }: Service): ServiceGoal {
  return { type: 'converged', service: id, ...(rollout?.phase === 'completed' && { specVersion }) }
}

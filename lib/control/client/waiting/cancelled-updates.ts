/**
 * An update that awaits a cancelled migration or pre-deploy task fails once its service starts, and the earlier version serves.
 * The start has then done its job, so it waits for that version instead of reporting the rollback.
 */

import { pause } from '../../../base/pause.js'
import { resolveDependency } from '../../../model/spec/order.js'
import { parseTaskId } from '../../../model/tasks/task.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import { isHeldBack } from '../follow/canary-wait.js'
import type { Workflow } from '../workflow.js'

const verdictPollMs = 200

/** Returns the started services, with each such update replaced by the service as it is after the rollback. */
export async function withServingVersions(flow: Workflow, started: readonly Service[]): Promise<readonly Service[]> {
  if (!started.some((service) => isUpdating(service) && (service.cancelled || service.spec.dependsOn))) return started
  // A service's own rollback clears `cancelled`, so the list alone may come too late.
  const blocked = blockedNames([...started, ...(await flow.cluster.services.list({}, flow.call)).items])
  const services: Service[] = []
  for (const service of started)
    services.push(blocked.has(service.name) && isUpdating(service) ? await afterVerdict(flow, service) : service)
  return services
}

function isUpdating(service: Service): boolean {
  return service.rollout?.phase === 'updating' && !isHeldBack(service)
}

/** The cancelled services, and those that require one, directly or not. */
function blockedNames(all: readonly Service[]): ReadonlySet<string> {
  const blocked = new Set(all.flatMap(({ name, cancelled }) => (cancelled ? name : [])))
  for (const name of blocked)
    for (const other of all)
      if (other.spec.dependsOn?.map(resolveDependency).some((each) => each.required && each.service === name))
        blocked.add(other.name)
  return blocked
}

async function afterVerdict(flow: Workflow, started: Service): Promise<Service> {
  let service = started
  while (isUpdating(service)) {
    await pause(flow.clock, verdictPollMs, flow.call.signal)
    flow.throwIfOver()
    service = await flow.cluster.services.get(service.id, flow.call)
  }
  const { phase, reason, failedTask = '' } = service.rollout ?? {}
  // The update was tried after all, so its outcome counts.
  if (phase === 'completed' || parseTaskId(failedTask)?.service === service.id) return started
  if (!started.cancelled) flow.warn('rollout', `${service.name} starts without its update: ${reason}`)
  return service
}

/**
 * Builds the warning for a restart or rollback that replaces a service's containers. In Compose mode, users expect containers to
 * be reused.
 */

import type { Service } from '../../../../model/spec/service.js'
import { containerKeyOf, newContainerText, shareContainers, startFirstText } from '../../../../model/stacks/container-reuse.js'
import { hasEnded } from '../../../../model/tasks/rollout.js'
import { hasRollouts } from '../../../../model/tasks/rollout-policy.js'
import type { StoreView } from '../../../../protocol/store/view.js'
import { policyOf } from '../../../orchestrator/rollout/policy.js'
import { isServing } from '../../../orchestrator/task-predicates.js'

/** @param was The service before the command. */
export function containerWarnings(view: StoreView, was: Service): readonly string[] {
  const service = view.service(was.id)
  const before = view.spec(was.id, was.specVersion)
  const spec = service && view.spec(was.id, service.specVersion)
  // Only a spec whose containers can be reused has a container key.
  if (!service || !before || !spec || containerKeyOf(before) === undefined || !hasRollouts(service.spec)) return []
  if (spec.task.networks.some(({ id }) => view.routedNetwork(id)))
    return [newContainerText(spec.name, 'it is on a routed network')]
  if (!shareContainers(before, spec)) return hasEnded(was.rollout) ? [newContainerText(spec.name, 'it is rolled back')] : []
  const overlaps = policyOf(view, service, spec).order === 'start-first' && [...view.tasksOfService(was.id)].some(isServing)
  return overlaps ? [startFirstText(spec.name)] : []
}

/** Warns of data that a deployed service no longer sees, or that its image keeps outside its mounts. */

import { unboundAction } from '../../../model/data/volume.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Workflow } from '../workflow.js'

/** Only a node that has an image knows its VOLUME paths. The leader records them in an event when a task is prepared. */
export async function warnOfImageVolumes(
  flow: Workflow,
  services: readonly { readonly spec: ServiceSpec; readonly updatedAt: Date }[],
): Promise<void> {
  const containers = services.filter(({ spec }) => spec.task.image !== undefined)
  if (containers.length === 0) return
  const lines = new Set<string>()
  for await (const { kind, action, name, detail, at } of flow.cluster.events()) {
    if (kind !== 'task' || action !== unboundAction) continue
    // A task's name is `service.N`. Only events since the service's last update count.
    const service = containers.find(({ spec, updatedAt }) => name.replace(/\.\d+$/, '') === spec.name && at >= updatedAt)
    if (service !== undefined) lines.add(`${service.spec.name}: ${detail}`)
  }
  for (const warning of lines) flow.warn('image', warning)
}

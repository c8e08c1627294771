/**
 * A deploy can upload files for a service's tasks. This warns of files that the new version has not replaced on a node, because
 * tasks had changed them there.
 */
import { digestsOfFiles } from '../../../model/data/blob.js'
import { filesRetainedAction } from '../../../model/data/files.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Workflow } from '../workflow.js'

/** Only a task's node knows its files. The leader records the node's report in an event. */
export async function warnOfRetainedFiles(
  flow: Workflow,
  services: readonly { readonly spec: ServiceSpec; readonly updatedAt: Date }[],
): Promise<void> {
  const changed = services.filter(({ spec }) => digestsOfFiles(spec.task).length > 0)
  if (changed.length === 0) return
  const lines = new Set<string>()
  for await (const { kind, action, name, detail, at } of flow.cluster.events()) {
    if (kind !== 'task' || action !== filesRetainedAction) continue
    // A task's name is `service.N`. Only events since the service's last update count.
    const service = changed.find(({ spec, updatedAt }) => name.replace(/\.\d+$/, '') === spec.name && at >= updatedAt)
    if (service !== undefined) lines.add(`${service.spec.name}: ${detail}`)
  }
  for (const warning of lines) flow.warn('files', warning)
}

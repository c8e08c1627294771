/** Warns of the files that a new version has not replaced, because tasks had changed them. */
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
    const service = changed.find(({ spec, updatedAt }) => name.replace(/\.\d+$/, '') === spec.name && at >= updatedAt)
    if (service !== undefined) lines.add(`${service.spec.name}: ${detail}`)
  }
  for (const warning of lines) flow.warn('files', warning)
}

import { engineDriverOf } from '../../../model/nodes/driver-status.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Workflow } from '../workflow.js'

/**
 * Warns if services have scheduled volume snapshots but only one node has a container engine. Snapshots on the data's own disk
 * can undo a bad migration, but are lost with the server.
 */
export async function warnOfLocalSnapshots(flow: Workflow, services: readonly Service[]): Promise<void> {
  const names = services.filter(({ spec }) => spec.backup !== undefined).map(({ name }) => name)
  if (names.length === 0) return
  const { items } = await flow.cluster.nodes.list(flow.call)
  const [only, ...others] = items.filter((node) => engineDriverOf(node) !== undefined)
  if (only === undefined || others.length > 0) return
  flow.warn(
    'volume',
    `only ${only.name} has a container engine, so the scheduled snapshots of ${names.join(', ')} stay on that node, and would be lost with it; keep off-site backups too, with skein backups schedule URL`,
  )
}

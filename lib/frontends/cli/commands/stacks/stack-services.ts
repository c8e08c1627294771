import { SkeinError } from '../../../../base/errors.js'
import { stackLabel } from '../../../../model/stacks/stack-label.js'
import type { Cluster } from '../../../../protocol/contract/cluster.js'
import type { List } from '../../../../protocol/contract/objects.js'
import type { Service } from '../../../../protocol/contract/service-state.js'
import type { CliSession } from '../../session.js'
import { compareCodeUnits } from '../services/task.js'

/**
 * Lists the services of a running stack. It avoids `stacks.get`, which also lists secrets: a worker's key is not allowed to do
 * that.
 */
export async function servicesOf(session: CliSession, cluster: Cluster, stack: string): Promise<List<Service>> {
  const found = await cluster.services.list({ labels: { [stackLabel]: stack } }, session.call)
  if (found.items.length > 0) return { ...found, items: [...found.items].sort((a, b) => compareCodeUnits(a.name, b.name)) }
  const message = `no stack "${stack}"; skein stack ls lists all stacks`
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'stack', ref: stack })
}

/** The client side of `cluster.usage`: CPU, memory and request metrics of services, tasks and nodes. */

import { type ClientCalls, splitFilter } from '../../control/client/calls.js'
import { withServiceRef } from '../../model/service-ref.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { Usage } from '../../protocol/contract/insight/usage.js'

export function usageClient({ call }: ClientCalls): Pick<Cluster, 'usage'> {
  const usage: Usage = {
    get: (o) => call('usage.get', {}, o),
    tasks: (filter = {}, o) => call('usage.tasks', ...splitFilter(withServiceRef(filter), o)),
    history: (of = {}, o) => call('usage.history', ...splitFilter(withServiceRef(of), o)),
  }
  return { usage }
}

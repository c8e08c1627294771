/** The public `usage`. */

import { withoutUndefined } from '../../base/filled.js'
import type { Calls } from '../../control/client/calls.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { Usage } from '../../protocol/contract/insight/usage.js'

export function usageClient({ call }: Calls): Pick<Cluster, 'usage'> {
  const usage: Usage = {
    get: (o) => call('usage.get', {}, o),
    tasks: (filter = {}, o) => call('usage.tasks', withoutUndefined({ ...filter }), o),
    history: (of = {}, o) => call('usage.history', withoutUndefined({ ...of }), o),
  }
  return { usage }
}

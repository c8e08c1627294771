/** The public `usage`. */

import { withoutUndefined } from '../base/filled.js'
import type { Cluster } from '../contract/cluster.js'
import type { Usage } from '../contract/usage.js'
import type { Calls } from './calls.js'

export function usageClient({ call }: Calls): Pick<Cluster, 'usage'> {
  const usage: Usage = {
    get: (o) => call('usage.get', {}, o),
    tasks: (filter = {}, o) => call('usage.tasks', withoutUndefined({ ...filter }), o),
    history: (of = {}, o) => call('usage.history', withoutUndefined({ ...of }), o),
  }
  return { usage }
}

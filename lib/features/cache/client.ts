/** The client side of `cluster.caches`, which reports the usage of the leader's in-memory cache and sets its size limit. */

import type { ClientCalls } from '../../control/client/calls.js'
import type { Cluster } from '../../protocol/contract/cluster.js'

export function cacheClient({ call }: ClientCalls): Pick<Cluster, 'caches'> {
  return {
    caches: {
      status: (o) => call('caches.status', {}, o),
      configure: async (settings, o) => void (await call('caches.configure', settings, o)),
    },
  }
}

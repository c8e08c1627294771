import type { Cluster } from '../../../protocol/contract/cluster.js'
import { forbidden } from './sessions.js'

/**
 * Restricts a cluster client to one namespace, for dashboard sessions that were opened with a sign-in link. They use the server's
 * own credentials, which may cover the whole cluster.
 */
export function confinedTo(namespace: string, cluster: Cluster): Cluster {
  const rejection = () =>
    forbidden(`this link only gives access to namespace ${namespace}; for anything else, sign in with an access key`)
  const reject = () => Promise.reject(rejection())
  const own = cluster.namespace(namespace)
  const confined: typeof own = {
    ...own,
    nodes: { ...own.nodes, drain: reject, activate: reject, planDrain: reject },
    usage: {
      ...own.usage,
      // The nodes' metrics include the tasks of other namespaces.
      get: async (o) => ({ ...(await own.usage.get(o)), nodes: [] }),
      history: (of, o) => (of?.node === undefined ? own.usage.history(of, o) : reject()),
    },
    namespace(name) {
      if (name !== namespace) throw rejection()
      return confined
    },
  }
  return confined
}

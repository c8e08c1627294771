/**
 * The client side of `certificates`, and of `why`, which traces a URL from DNS to a task. The DNS lookup and the test connection
 * run on the caller's machine, and a manager checks the steps inside the cluster.
 */

import type { ClientCalls } from '../../control/client/calls.js'
import { targetOf } from '../../model/traffic/url-target.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { certificatesOver } from './certificate-calls.js'

export function routesClient(calls: ClientCalls): Pick<Cluster, 'certificates' | 'why'> {
  const { call, clock } = calls
  return {
    certificates: certificatesOver(calls),
    async why(url, o) {
      const { host, port } = targetOf(url)
      const endMs = clock.now() + (o?.deadlineMs ?? Number.POSITIVE_INFINITY) * 0.9
      const { addressesOf, tryConnection, withConnection } = await import('./why.js')
      const addresses = await addressesOf(o?.address ?? host)
      const response = await call('routes.why', { url, addresses }, o, { own: ['address'], name: 'why' })
      return await withConnection(response, addresses, port, (to) => tryConnection(to, port, endMs - clock.now(), o?.signal))
    },
  }
}

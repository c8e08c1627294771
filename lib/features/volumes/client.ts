/**
 * The client side of `cluster.volumes`. To "bind" a volume is to record which node has its data, and `reserve` does so for
 * services before they are created. A "loose" volume is an image's VOLUME or an anonymous volume that does not tie its task to a
 * node. `own` lists the options that a method accepts besides the common ones.
 */

import type { ClientCalls } from '../../control/client/calls.js'
import { refOf } from '../../model/service-ref.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { transfersOver } from './transfers.js'

export function volumesClient(calls: ClientCalls): Pick<Cluster, 'volumes'> {
  const { call } = calls
  return {
    volumes: {
      ...transfersOver(calls),
      list: (o) => call('volumes.list', { ...(o?.loose && { loose: true }) }, o, { own: ['loose'] }),
      async plan(operation, o) {
        const params = {
          operation,
          ...(o?.services && { services: Array.from(o.services, refOf) }),
          ...(o?.node && { node: o.node }),
        }
        return (await call('volumes.plan', params, o, { own: ['services', 'node'] })).items
      },
      get: (name, o) => call('volumes.get', { name }, o),
      bind: (name, node, o) => call('volumes.bind', { name, node, empty: o?.empty ?? false }, o, { own: ['empty'] }),
      reserve: async (specs, o) => void (await call('volumes.reserve', { specs }, o)),
      async remove(name, o) {
        const spread = await call('volumes.remove', { name, force: o?.force ?? false }, o, { own: ['force'] })
        if (spread)
          calls.warn(o, 'volume', `volume ${name} was not bound to a node, so its data was deleted on ${spread.nodes.join(', ')}`)
      },
    },
  }
}

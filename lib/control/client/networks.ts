/** The client's `cluster.networks` API. Each method is one RPC to a manager. */

import { rejectUnknownOptions } from '../../protocol/contract/call-options.js'
import type { NetworkSpec, Networks } from '../../protocol/contract/networks.js'
import { byFilter, type ClientCalls, readOnlyKeys } from './calls.js'

export function networksOver({ call }: ClientCalls): Networks {
  return {
    async create(spec: NetworkSpec, o) {
      rejectUnknownOptions('networks.create', spec, ['name', 'labels', 'engine', 'note', 'routed'], readOnlyKeys)
      const { name, labels = {}, engine, note, routed = false } = spec
      return await call(
        'networks.create',
        {
          name,
          labels,
          ...(engine !== undefined && { engine }),
          ...(note !== undefined && { note }),
          ...(routed !== false && { routed }),
        },
        o,
      )
    },
    get: (ref, o) => call('networks.get', { ref }, o),
    setPool: async (range, o) => void (await call('networks.setPool', { range }, o)),
    setMtu: async (ref, mtu, o) => void (await call('networks.setMtu', { ref, mtu }, o)),
    list: async (filter = {}, o) => await call('networks.list', ...byFilter('networks.list', filter, o)),
    remove: async (ref, o) => void (await call('networks.remove', { ref }, o)),
  }
}

/** The public `networks`. */

import { refuseUnknown } from '../contract/call-options.js'
import type { NetworkSpec, Networks } from '../contract/networks.js'
import { type Calls, filterOf, shownKeys } from './calls.js'

export function networksOver({ call }: Calls): Networks {
  return {
    async create(spec: NetworkSpec, o) {
      refuseUnknown('networks.create', spec, ['name', 'labels', 'engine'], shownKeys)
      const { name, labels = {} } = spec
      return await call('networks.create', { name, labels, ...(spec.engine !== undefined && { engine: spec.engine }) }, o)
    },
    get: (ref, o) => call('networks.get', { ref }, o),
    list: async (filter = {}, o) => await call('networks.list', { filter: filterOf('networks.list', filter) }, o),
    remove: async (ref, o) => void (await call('networks.remove', { ref }, o)),
  }
}

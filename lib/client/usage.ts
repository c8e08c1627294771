/** The public `usage`. */
import { withoutUndefined } from '../base/filled.js'
import type { Usage } from '../contract/usage.js'
import type { Calls } from './calls.js'

export function usageOver({ call }: Calls): Usage {
  return {
    get: (o) => call('usage.get', {}, o),
    tasks: (filter = {}, o) => call('usage.tasks', withoutUndefined({ ...filter }), o),
    history: (of = {}, o) => call('usage.history', withoutUndefined({ ...of }), o),
  }
}

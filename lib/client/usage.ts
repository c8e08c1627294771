/** The public `usage`. */
import type { Usage } from '../contract/usage.js'
import type { Calls } from './calls.js'

export function usageOver({ call }: Calls): Usage {
  return {
    get: (o) => call('usage.get', {}, o),
    tasks: (filter = {}, o) => call('usage.tasks', filter, o),
    history: (of = {}, o) => call('usage.history', of, o),
  }
}

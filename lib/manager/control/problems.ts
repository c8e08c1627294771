/** The verbs about problems. */

import type { Problem, problemVerbs } from '../../contract/problems.js'
import type { Handlers } from './handlers.js'
import type { ControlWorld } from './world.js'

export function problemHandlers(world: ControlWorld): Handlers<keyof typeof problemVerbs> {
  return {
    'problems.list': async (_, { isClusterWide }) => {
      const down = isClusterWide ? [...world.store.view().nodes()].filter(({ state }) => state === 'down') : []
      const items = down.map(
        ({ id, name, message, stateAtMs }): Problem => ({
          id: `node/${id}`,
          kind: 'node',
          severity: 'warning',
          title: `Node ${name} is down`,
          detail: message,
          remedy: `start its peer, or forget it with skein node rm ${name}`,
          since: new Date(stateAtMs),
          node: id,
        }),
      )
      return { items, omitted: 0, stale: world.status().stale }
    },
  }
}

/** The public `problems` and `webhook`. */

import { isOneOf, messageOf } from '../base/errors.js'
import { withoutUndefined } from '../base/filled.js'
import { invalidOption } from '../contract/call-options.js'
import type { Cluster } from '../contract/cluster.js'
import type { Problem } from '../contract/problems.js'
import type { Calls } from './calls.js'

const silences = ['ERR_SKEIN_UNREACHABLE', 'ERR_SKEIN_LINK_LOST', 'ERR_SKEIN_TIMEOUT'] as const

export function problemsOver({ call, clock, caller }: Calls): Pick<Cluster, 'problems' | 'webhook'> {
  let silentSince: Date | undefined
  let asOf: Date | undefined
  return {
    webhook: {
      async set(spec, o) {
        if (typeof spec !== 'object' || spec === null)
          throw invalidOption('url', 'webhook.set: expected { url, secret? }', undefined)
        return await call('webhook.set', withoutUndefined({ ...spec }), o)
      },
      get: async (o) => (await call('webhook.get', {}, o)) ?? undefined,
      test: async (o) => void (await call('webhook.test', {}, o)),
      remove: async (o) => void (await call('webhook.remove', {}, o)),
    },
    async problems(o) {
      const askedAt = new Date(clock.wallMs())
      try {
        const list = await call('problems.list', {}, o, { name: 'problems' })
        silentSince = undefined
        asOf = list.asOf
        return list
      } catch (error) {
        if (!isOneOf(error, silences) || caller.stopping?.aborted) throw error
        silentSince ??= askedAt
        return { items: [unreachable(error, silentSince)], omitted: 0, stale: true, ...(asOf && { asOf }) }
      }
    },
  }
}

function unreachable(error: unknown, since: Date): Problem {
  return {
    id: 'unreachable',
    kind: 'unreachable',
    severity: 'critical',
    title: 'No manager answers',
    detail: `nothing is known about the cluster: ${messageOf(error)}`,
    remedy: 'start the managers, or check the network between here and them',
    since,
  }
}

/** The public `problems`. */

import { isOneOf, messageOf } from '../base/errors.js'
import type { Cluster } from '../contract/cluster.js'
import type { Problem } from '../contract/problems.js'
import type { Calls } from './calls.js'

const silences = ['ERR_SKEIN_UNREACHABLE', 'ERR_SKEIN_LINK_LOST', 'ERR_SKEIN_TIMEOUT'] as const

export function problemsOver({ call, clock, caller }: Calls): Pick<Cluster, 'problems'> {
  let silentSince: Date | undefined
  let asOf: Date | undefined
  return {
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

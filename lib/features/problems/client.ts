/**
 * The client side of `problems` (the built-in alerts that `skein status` shows), `webhook`, `doctor` and `bugReport`. If no
 * manager responds, `problems` reports that as a problem instead of rejecting.
 */

import { isOneOf, messageOf } from '../../base/errors.js'
import { withoutUndefined } from '../../base/required-defined.js'
import type { ClientDeps } from '../../control/client/calls.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { Problem } from '../../protocol/contract/insight/problems.js'

const noResponseCodes = ['ERR_SKEIN_UNREACHABLE', 'ERR_SKEIN_LINK_LOST', 'ERR_SKEIN_TIMEOUT'] as const

export function problemsClient(deps: ClientDeps): Pick<Cluster, 'problems' | 'webhook' | 'doctor' | 'bugReport'> {
  const { call, clock, caller } = deps
  let unreachableSince: Date | undefined
  let asOf: Date | undefined
  return {
    doctor: async (o) => await (await import('./doctor/doctor.js')).diagnose(deps, o),
    bugReport: async (o) => await (await import('./report/bug-report.js')).collectBugReport(deps, o),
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
      const requestedAt = new Date(clock.wallMs())
      try {
        const list = await call('problems.list', {}, o, { name: 'problems' })
        unreachableSince = undefined
        asOf = list.asOf
        return list
      } catch (error) {
        // `caller.stopping` aborts when this peer or client stops, which says nothing about the managers.
        if (!isOneOf(error, noResponseCodes) || caller.stopping?.aborted) throw error
        unreachableSince ??= requestedAt
        return { items: [unreachable(error, unreachableSince)], omitted: 0, stale: true, ...(asOf && { asOf }) }
      }
    },
  }
}

function unreachable(error: unknown, since: Date): Problem {
  return {
    id: 'unreachable',
    kind: 'unreachable',
    severity: 'critical',
    outage: true,
    title: 'No manager is responding',
    detail: `nothing is known about the cluster: ${messageOf(error)}`,
    remedy: 'start the managers, or check the network between here and them',
    since,
  }
}

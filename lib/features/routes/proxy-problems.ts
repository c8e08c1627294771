/**
 * Reports a problem in `skein status` when requests arrive through a load balancer that is not configured as a trusted proxy. A
 * route's `allow`, `deny` and `rateLimit` then see its address instead of the clients'. Pure.
 */

import type { FoundProblem, ProblemContext } from '../../control/manager/problem-context.js'
import { closedBecause, type ProblemOutcome } from '../../control/manager/problem-outcome.js'
import { qualifiedName } from '../../model/tenants/namespace.js'
import { treatsProxyAsClient } from '../../model/traffic/untrusted-proxy.js'

/** Only the cluster's admin can trust a proxy, so the problem belongs to no namespace. */
export function* findUntrustedProxies({ view, load }: ProblemContext): Generator<FoundProblem> {
  const listed = new Set<string>()
  for (const node of view.nodes())
    for (const { service: id, address } of load(node.id)?.untrustedProxies ?? []) {
      const service = view.service(id)
      if (listed.has(id) || !service?.spec.routes?.some((route) => treatsProxyAsClient(route, address))) continue
      listed.add(id)
      yield {
        id: `proxy/${id}`,
        kind: 'route',
        severity: 'warning',
        title: `${qualifiedName(service, service.spec.name)} gets requests through a proxy that is not trusted`,
        detail: `${address} sends forwarded headers to ${node.name}; allow, deny and rateLimit see only that address, so they treat all its clients as one`,
        remedy: `if it is your load balancer, start every node behind it with --trusted-proxy ${address}`,
        service: id,
        isLive: true,
      }
    }
}

export function endOfUntrustedProxy(): ProblemOutcome {
  return closedBecause('no node reports such requests any more')
}

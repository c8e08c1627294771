/**
 * Applies new settings to a namespace, as part of a Raft command. It rejects a quota below the current usage, host names or ports
 * that another namespace has, and the withdrawal of a permission that is still in use.
 */

import { SkeinError } from '../../../../base/errors.js'
import { coversHost, coversPort, portRanges } from '../../../../model/tenants/grants.js'
import { groupsOfNetwork } from '../../../../model/tenants/isolation.js'
import type { Namespace } from '../../../../model/tenants/namespace.js'
import { isAllowed } from '../../../../model/tenants/tenant.js'
import type { StoreDraft } from '../../draft.js'
import type { StoreView } from '../../view.js'
import { versionsInUse } from './demand.js'
import { portsOf, rejectTakenGrants } from './grants.js'
import { amountText, quotaNames, usageOf } from './quotas.js'

export function changeSettings(draft: StoreDraft, next: Namespace): void {
  const { tables } = draft
  const namespace = next.name
  rejectTakenGrants(tables, next)
  rejectWithdrawalInUse(tables, next)
  const before = usageOf(tables, namespace)
  draft.write({ kind: 'namespace', key: namespace, record: next })
  // Counted after the write, because new defaults change what tasks without reservations use.
  const after = usageOf(tables, namespace)
  for (const quota of quotaNames) {
    const { used = 0, limit = Number.POSITIVE_INFINITY } = after[quota]
    const { used: usedBefore = 0, limit: limitBefore = Number.POSITIVE_INFINITY } = before[quota]
    // A namespace that is already over a quota may change, unless the change lowers that quota or raises its usage.
    if (used <= limit || (limit >= limitBefore && used <= usedBefore)) continue
    const [has, most] = [used, limit].map((amount) => amountText(quota, amount))
    const message = `namespace ${namespace}: the quota ${quota} of ${most} would be below its use of ${has}; choose at least that, or let its deployers use less first`
    throw new SkeinError('ERR_SKEIN_OVER_QUOTA', message, {
      namespace,
      quota,
      limit,
      used,
      more: 0,
      subject: `namespace ${namespace}`,
    })
  }
}

/**
 * Changing a namespace never stops a service. So a group of allowed settings, a host name or a port can be withdrawn only when
 * nothing uses it.
 */
function rejectWithdrawalInUse(view: StoreView, next: Namespace): void {
  const reject = (user: string, what: string): never => {
    const message = `namespace ${next.name}: ${user} still uses ${what}; change or remove that first, and let its rollout end`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'namespace uses it', holder: user, reason: 'in-use' })
  }
  const rejectDisallowedGroups = (user: string, groups: readonly string[] = []): void => {
    for (const group of groups) if (!isAllowed(group, next.allow)) reject(user, `the group ${group}`)
  }
  const ranges = portRanges(next.ports)
  for (const { name, engine } of view.networksIn(next.name)) rejectDisallowedGroups(`network ${name}`, groupsOfNetwork(engine))
  // A service may still serve routes and ports that are no longer in its spec (`served.held`).
  for (const { spec, served } of view.servicesIn(next.name))
    for (const {
      route,
      port: { published = 0 },
    } of served?.held ?? []) {
      const isGranted = route ? coversHost(next.hosts ?? [], route.host) : coversPort(ranges, published)
      if (!isGranted) reject(`service ${spec.name}`, route ? `the host ${route.host}` : `the port ${published}`)
    }
  for (const service of view.servicesIn(next.name))
    for (const spec of versionsInUse(view, service)) {
      const user = `service ${spec.name}`
      rejectDisallowedGroups(user, spec.groups)
      for (const { host } of spec.routes ?? []) if (!coversHost(next.hosts ?? [], host)) reject(user, `the host ${host}`)
      for (const port of portsOf(spec)) if (!coversPort(ranges, port)) reject(user, `the port ${port}`)
    }
}

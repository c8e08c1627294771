/** Writes new settings of a namespace, unless they contradict what it or another namespace has. Pure. */

import { SkeinError } from '../../../base/errors.js'
import type { Namespace } from '../../../model/namespace.js'
import type { Draft } from '../../draft.js'
import { amountText, quotaNames, usageOf } from './quotas.js'

export function changeSettings(draft: Draft, next: Namespace): void {
  const { tables } = draft
  const namespace = next.name
  const before = usageOf(tables, namespace)
  draft.write({ kind: 'namespace', key: namespace, record: next })
  // Counted after the write, because new defaults change what tasks without reservations use.
  const after = usageOf(tables, namespace)
  for (const quota of quotaNames) {
    const { used = 0, limit = Number.POSITIVE_INFINITY } = after[quota]
    const { used: usedBefore = 0, limit: limitBefore = Number.POSITIVE_INFINITY } = before[quota]
    if (used <= limit || (limit >= limitBefore && used <= usedBefore)) continue
    const [has, most] = [used, limit].map((amount) => amountText(quota, amount))
    const words = `namespace ${namespace}: the quota ${quota} of ${most} would be below its use of ${has}; choose at least that, or let its deployers use less first`
    throw new SkeinError('ERR_SKEIN_OVER_QUOTA', words, { namespace, quota, limit, used, more: 0 })
  }
}

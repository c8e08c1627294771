/**
 * Lets the leader distinguish a crashed lease holder from one whose event loop is blocked, by trying to connect ("dial") to its
 * node. That decides whether the queue jobs of an expired lease stay reserved for the holder for a while.
 */

import type { Clock } from '../../../base/clock.js'
import type { DialResult } from '../../../control/dispatcher/exit-probes.js'
import type { MembershipView } from '../../../control/dispatcher/index.js'
import { type LeaseRecord, reserveMs } from '../../../model/apps/lease.js'
import { stallTolerantTimeout } from '../../../overlay/transport/index.js'
import type { StoreView } from '../../../protocol/store/view.js'

export interface DialDeps {
  readonly clock: Clock
  readonly membership: Pick<MembershipView, 'presentStart'> | undefined
  dial(address: string): Promise<DialResult>
}

/** A firewall that drops the dial must not use up a new lease's time, or hold up the end of an old one. */
const dialWithinMs = 200

export async function dialBriefly({ clock, dial }: Omit<DialDeps, 'membership'>, address: string): Promise<DialResult> {
  const late = Promise.withResolvers<DialResult>()
  const cancel = stallTolerantTimeout(clock, dialWithinMs, () => late.resolve('silent'))
  return await Promise.race([dial(address), late.promise]).finally(cancel)
}

/** True if the node has restarted since the lease was opened. Its port may then accept connections although the holder is gone. */
export function hasRestarted({ membership }: DialDeps, { node, epoch }: Pick<LeaseRecord, 'node' | 'epoch'>): boolean {
  return (membership?.presentStart?.(node) ?? epoch) > epoch
}

/** How long the jobs of an expired lease stay reserved for its holder. Undefined if they are reassigned as after a crash. */
export async function reserveMsOf(deps: DialDeps, view: StoreView, id: string): Promise<number | undefined> {
  const lease = view.leases.lease(id)
  // `mayBlock` is set if a job handler may block the lease's renewals.
  if (!lease?.mayBlock || view.queues.countHeldBy(id) === 0 || hasRestarted(deps, lease)) return undefined
  const node = view.node(lease.node)
  if (node?.role !== 'manager') return 0
  // The kernel accepts connections for a blocked process.
  const result = await dialBriefly(deps, node.address)
  if (result === 'accepting') return reserveMs.blocked
  return result === 'refused' ? undefined : 0
}

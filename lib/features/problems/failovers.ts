/**
 * Records unplanned leader elections, so that frequent failovers can be reported. They are stored as cluster events, so the count
 * survives the failure of the managers involved.
 */

import { hourMs } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import type { StoredEvent } from '../../model/event.js'
import type { StoreView } from '../../protocol/store/view.js'

const failover = { kind: 'leader', action: 'failed-over', detail: 'elected without a handover' } as const

/**
 * A leader that shuts down gracefully transfers its leadership, and its successor skips the pre-vote (Raft thesis §3.10). So a
 * winner that went through a pre-vote had lost its leader, unless it has just started.
 */
export function recordFailovers({ raft, store, node, logger, observeLeader }: FeatureDeps): void {
  let [hadLeader, hasLostLeader] = [false, false]
  raft.observe((event) => {
    if (event.type !== 'role') return
    if (event.role === 'pre-candidate') hasLostLeader = hadLeader
    if (event.role === 'follower' && event.leader !== 0) hasLostLeader = false
    hadLeader ||= event.leader !== 0
  })
  observeLeader((leader) => {
    if (leader !== node || !hasLostLeader) return
    const events = [{ ...failover, name: store.view().node(node)?.name ?? node }]
    store
      .submit([{ op: 'events.add', events }], { by: 'leader' })
      .catch((error: unknown) => logger.debug({ error: messageOf(error) }, 'a failover could not be recorded'))
  })
}

/** The failovers of the last hour, oldest first. */
export function recentFailovers({ events }: StoreView, nowMs: number): readonly StoredEvent[] {
  return [...events.valuesOf('nodes')].filter(({ action, atMs }) => action === failover.action && nowMs - atMs < hourMs)
}

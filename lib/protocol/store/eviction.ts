/**
 * Decides which completed and cancelled ("spent") jobs give way when a voter's memory runs short. They are only history, so they
 * must neither crash a manager nor make the leader refuse writes. Pure.
 */

import { nameKey } from '../../model/apps/lease.js'
import { supports } from '../../model/capabilities.js'
import { type ManagerMemory, memoryUses } from '../../model/nodes/manager-memory.js'
import { inNamespace } from '../../model/tenants/namespace.js'
import type { Op } from './command.js'
import { footprintOf, overheadBytes, total } from './footprint.js'
import type { StoreView } from './view.js'

/** Eviction begins at this part of a limit, which is below the warning. */
const evictionRatio = 0.7
/** It then frees this part of the limit more, so that it is not due again with the next job. */
const slackShare = 0.02
/** Spent jobs may always take this part of a limit, so that recent results stay available in a cluster that is full of other data. */
const keptShare = 0.1
const jobsPerCommand = 5_000

const heapOf = (jobs: number, bytes: number): number => jobs * overheadBytes.job + bytes

/** The heap that eviction can free under a limit. */
export function evictableBytes({ cluster, queues: { spent } }: StoreView, limitBytes: number): number {
  if (!supports(cluster, 'memoryEviction')) return 0
  return Math.max(0, heapOf(total(spent.jobs), total(spent.bytes)) - keptShare * limitBytes)
}

/** The next eviction, which takes from the queue whose spent jobs are the largest. Undefined if none is due. */
export function nextEviction(view: StoreView, voters: () => readonly { readonly memory: ManagerMemory }[]): Op | undefined {
  if (total(view.queues.spent.jobs) === 0) return undefined
  const data = footprintOf(view)
  let excessBytes = 0
  for (const { memory } of voters())
    for (const { usedBytes, limitBytes } of memoryUses(data, memory)) {
      const [overBytes, slackBytes] = [usedBytes - evictionRatio * limitBytes, slackShare * limitBytes]
      const dueBytes = overBytes > 0 ? Math.min(overBytes + slackBytes, evictableBytes(view, limitBytes)) : 0
      if (dueBytes >= slackBytes) excessBytes = Math.max(excessBytes, dueBytes)
    }
  if (excessBytes === 0) return undefined
  let [eviction, largestBytes]: [Op | undefined, number] = [undefined, 0]
  for (const record of view.queues.all()) {
    const { spent, spentBytes } = view.queues.index(nameKey(record))
    const bytes = heapOf(spent, spentBytes)
    if (bytes <= largestBytes) continue
    largestBytes = bytes
    // At most half, so that a queue does not lose its newest jobs while others keep old ones.
    const count = Math.min(jobsPerCommand, Math.ceil(spent * Math.min(0.5, excessBytes / bytes)))
    eviction = { op: 'queue.evict', queue: record.name, count, ...inNamespace(record.namespace) }
  }
  return eviction
}

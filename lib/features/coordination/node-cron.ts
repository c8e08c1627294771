/**
 * skein/node-cron: makes node-cron's `distributed: true` run each scheduled execution in only one process of the cluster.
 * @module
 */

import { isSkeinError } from '../../base/errors.js'
import { ttlMsMax } from '../../model/apps/kv.js'
import type { Cluster } from '../../protocol/contract/cluster.js'

/** What node-cron's `setRunCoordinator` takes. `key` names a task and one of its times. */
export interface RunCoordinator {
  /** True for the first process that asks. Rejects if the cluster does not respond, and node-cron then skips the time. */
  shouldRun(key: string, ttlMs: number): Promise<boolean>
  onComplete(key: string): Promise<void>
}

/** node-cron fires by each process's own clock. A process whose clock is further behind than this would repeat a run. */
const retentionMsMin = 10 * 60_000

/**
 * Records each started time as an expiring key under `node-cron/`.
 * @example
 * import cron from 'node-cron'
 * import { runCoordinator } from 'skein/node-cron'
 *
 * cron.setRunCoordinator(runCoordinator(cluster))
 * cron.schedule('0 3 * * *', () => console.log('once in the cluster'), { name: 'backup', distributed: true })
 */
export function runCoordinator({ kv }: Pick<Cluster, 'kv'>): RunCoordinator {
  return {
    async shouldRun(key, ttlMs) {
      const retentionMs = ttlMs > retentionMsMin ? Math.min(Math.ceil(ttlMs), ttlMsMax) : retentionMsMin
      try {
        await kv.put(`node-cron/${key}`, '', { ifVersion: 'absent', ttlMs: retentionMs })
        return true
      } catch (error) {
        if (isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT')) return false
        throw error
      }
    },
    async onComplete() {
      // The key stays until it expires. Otherwise a slower process could start the same time again.
    },
  }
}

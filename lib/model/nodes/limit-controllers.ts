/** The cgroup controllers that enforce a container's limits. Without one, Docker drops the limit, and skein rejects the task. */

import type { ResolvedTask } from '../spec/service.js'

/** A cgroup controller that enforces one of a container's limits. */
export type LimitController = 'memory' | 'cpu' | 'pids'
export const limitControllers: readonly LimitController[] = ['memory', 'cpu', 'pids']

/** Why a host without the `unenforced` controllers cannot run a task with these limits. Undefined if it can. */
export function whyUnenforced(limit: ResolvedTask['limit'], unenforced: readonly LimitController[] = []): string | undefined {
  const controller = unenforced.find((each) => ({ memory: limit.memoryBytes, cpu: limit.cpuNanos, pids: limit.pids })[each])
  return (
    controller &&
    `the engine cannot enforce the ${controller} limit; enable the cgroup controller ${controller}, or remove the limit`
  )
}

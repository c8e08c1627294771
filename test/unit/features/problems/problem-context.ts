/**
 * Helpers for testing problems (built-in alerts). A `ProblemContext` is everything that detection reads. `problemContextOf`
 * builds one from a simulated cluster's tables, with defaults that raise nothing, and `findAll` runs every feature's detection on
 * it.
 */
import type { ProblemContext } from '../../../../lib/control/manager/problem-context.js'
import { managerFeatures } from '../../../../lib/features/manager-list.js'
import { findAll as findAmong } from '../../../../lib/features/problems/list.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { Store } from '../../../../lib/protocol/store/store.js'
import type { BenchCluster } from '../../control/orchestrator/bench-cluster.js'

/** The functions that detect and end problems read only their context, so the features need almost no dependencies. */
export const features = managerFeatures(
  {
    clock: new ManualClock(),
    store: await Store.open({ clock: new ManualClock(), random: Math.random }),
    writer: {},
    observeLeader: () => undefined,
  } as never,
  {} as never,
)

export function findAll(context: ProblemContext) {
  return findAmong(context, features.all)
}

export function problemContextOf({ tables, nowMs }: BenchCluster, more: Partial<ProblemContext> = {}): ProblemContext {
  return {
    view: tables,
    nowMs,
    wallMs: nowMs,
    self: 'm1'.padEnd(12, '0'),
    quorum: { voters: 1, reachable: 1 },
    leaderlessSinceMs: undefined,
    isSilent: () => false,
    load: () => undefined,
    waitsFor: ({ observed }) => (observed === 'pending' ? 'no suitable node' : undefined),
    requestsOf: () => ({ requests: 0, errors: 0 }),
    lastRequestsOf: () => undefined,
    listeningOf: () => ({ state: 'unknown', atMs: 0 }),
    workersOf: () => undefined,
    hasBlockedWorker: () => undefined,
    certificates: [],
    controllers: [],
    dialOf: () => undefined,
    webhookFailure: undefined,
    ...more,
  }
}

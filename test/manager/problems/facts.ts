import type { Facts } from '../../../lib/manager/problems/facts.js'
import type { BenchCluster } from '../../orchestrator/bench-cluster.js'

export function factsOf({ tables, nowMs }: BenchCluster, more: Partial<Facts> = {}): Facts {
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
    certificates: [],
    dialOf: () => undefined,
    webhookFailure: undefined,
    ...more,
  }
}

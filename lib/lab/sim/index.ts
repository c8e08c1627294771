/**
 * A deterministic simulator for skein's Raft core. It runs a whole group in one thread, with a virtual clock, network and disks,
 * injects faults, and checks Raft's invariants. A run depends only on its seed and options, so every failure can be replayed.
 *
 * Source: Ongaro 2014 for the invariants. The phases follow TigerBeetle's VOPR: anything may fail, then a healed quorum must work
 * while the rest stays broken, then all nodes must converge.
 *
 * May import: base, raft/core, linearizability. Must never know: the wall clock, real sockets, real disks.
 * @module
 */

export { type CheckName, claims, type RunCounts, SimViolation } from './checks.js'
export { FAILOVER_TICKS_MAX, type FailoverOptions, type Incident, simulateFailover } from './failover.js'
export type { Value } from './linearizability/history.js'
export { type CheckOptions, checkHistory, type HistoryVerdict, type Operation, parseHistory } from './linearizability/index.js'
export { simulate, type Verdict } from './raft-sim.js'
export { type Shorter, shrink } from './shrink.js'
export type { SimCore, SimCoreConfig, SimHooks } from './sim-context.js'
export type { Damage } from './sim-disk.js'
export type { SimOptions } from './sim-options.js'
export {
  type DiskPlan,
  type Ingredient,
  ingredients,
  type NetworkPlan,
  type SimPlan,
  type Trouble,
  type Work,
} from './sim-plan.js'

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

export { type CheckName, claims, type RunCounts } from './checks.js'
export { type FailoverOptions, type Incident, simulateFailover } from './failover.js'
export { checkHistory } from './linearizability/index.js'
export { simulate } from './raft-sim.js'
export { shrink } from './shrink.js'
export type { SimCoreConfig, SimHooks } from './sim-context.js'
export type { SimOptions } from './sim-options.js'
export { type Ingredient, ingredients, type SimPlan } from './sim-plan.js'

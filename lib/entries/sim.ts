/**
 * `skein/sim`: a deterministic simulator for skein's Raft core, and a checker of linearizability.
 * @module
 */

export { type CheckName, claims, type RunCounts, SimViolation } from '../lab/sim/checks.js'
export {
  FAILOVER_TICKS_MAX,
  type FailoverOptions,
  type FailoverVerdict,
  type Incident,
  simulateFailover,
} from '../lab/sim/failover.js'
export type { Value } from '../lab/sim/linearizability/history.js'
export {
  type CheckOptions,
  checkHistory,
  type HistoryModel,
  type HistoryVerdict,
  type ModelCall,
  type ModelVerdict,
  type Operation,
  parseHistory,
} from '../lab/sim/linearizability/index.js'
export { simulate, type Verdict } from '../lab/sim/raft-sim.js'
export { type Shorter, shrink } from '../lab/sim/shrink.js'
export type { SimCore, SimCoreConfig, SimHooks } from '../lab/sim/sim-context.js'
export type { Damage } from '../lab/sim/sim-disk.js'
export type { SimOptions } from '../lab/sim/sim-options.js'
export {
  type DiskPlan,
  type Ingredient,
  ingredients,
  type NetworkPlan,
  type SimPlan,
  type Trouble,
  type Work,
} from '../lab/sim/sim-plan.js'

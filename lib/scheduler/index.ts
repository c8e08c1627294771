/**
 * The scheduler assigns pending tasks to nodes, and explains why a task fits nowhere. It filters the nodes by resources,
 * constraints, ports and volumes, then spreads or packs the tasks over those that remain. It is pure: the leader gives it a view
 * of the store, and commits the operations that it returns.
 *
 * The filters and the spread strategy follow Docker Swarm's. Placing whole groups of identical tasks at once, on a columnar table
 * of nodes, is skein's own.
 *
 * May import: base, model, store (the view). Must never know: links, the time of day, drivers.
 * @module
 */
export { breaksAffinity, type ResolvedAffinityRule, rulesForStaying } from './affinity.js'
export { TaskMover } from './even-out.js'
export {
  describeReason,
  type PlacementReason,
  type PlacementReport,
  pendingReasonOf,
  summaryOf,
  unschedulableReason,
} from './explain.js'
export {
  groupKeyOf,
  isInService,
  lacksNode,
  lastPlaced,
  lostCapacityEarlier,
  maySuit,
  nodeIsLost,
  type SpecReader,
  specReader,
} from './groups.js'
export { bindingsOfPath, tiedTo } from './neighbours.js'
export { describeQueuePosition, type QueuePosition } from './queue-position.js'
export { countsAgainstNode } from './rank.js'
export { capacityFor, placementBlocker, placementSteps } from './scheduler.js'
export { awaitsBoot, awaitsNode, isDrawnToNode, isUnresponsive, volumeGiverOf } from './sticky-placement.js'
export { couldRun, hasCapacityFor, hasCapacityOn, hasCapacityToReplace } from './suitable.js'
export { reportKeyOf, volumeOwnersFor } from './volumes.js'

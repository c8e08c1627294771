/**
 * Automatic Raft membership management, which runs on the leader. It maintains the desired number of voters by promoting learners
 * that have caught up, removing dead voters once they are replaced, and demoting surplus ones. A pure planner chooses one change
 * at a time, and a small runner proposes it.
 * Source: Ongaro 2014 §4.2; dead and stable servers as in hashicorp's raft-autopilot.
 *
 * May import: base, raft/core. Must never know: logs, frames, how a change is proposed, anything about members but their ids.
 * @module
 */
export { Autopilot } from './autopilot.js'
export { type LeaderObservation, MemberHealthTracker } from './health.js'
export { type AutopilotOptions, type ResolvedAutopilotOptions, resolveAutopilotOptions } from './options.js'
export {
  type AutopilotPlan,
  type AutopilotStep,
  type AutopilotView,
  type MemberHealth,
  planAutopilot,
  type Waiting,
} from './plan.js'

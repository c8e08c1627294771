/**
 * raft/autopilot: automatic membership management. A pure planner over the leader's view, and a small runner for its steps.
 *
 * May import: base, raft/core. Must never know: logs, frames, how a change is proposed, anything about members but their ids.
 * Source: Ongaro 2014 §4.2; dead and stable servers as in hashicorp's raft-autopilot.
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

/**
 * model: the replicated objects as readonly data, and validation of input.
 *
 * May import: base, wire (and valibot, in validate.ts alone). Must never know: who stores or sends them.
 * Source: Docker Swarm's objects.
 * @module
 */

export { checkClusterSettings, defaultClusterSettings } from './cluster.js'
export type { Access } from './nodes/access.js'
export { checkLabels, checkNodeDescription, checkNodeName } from './nodes/check-node.js'
export { replicasMax } from './spec/mode.js'
export { checkName, resolveServiceSpec } from './spec/resolve-service.js'
export { canAdvance, isTerminal, parseTaskId, taskId, taskStateRank, taskStates } from './tasks/task.js'

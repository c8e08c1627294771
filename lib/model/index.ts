/**
 * model: the replicated objects as readonly data, and validation of input.
 *
 * May import: base (and valibot, in validate.ts alone). Must never know: who stores or sends them.
 * Source: Docker Swarm's objects.
 * @module
 */
export type { Access } from './access.js'
export { checkLabels, checkNodeDescription, checkNodeName } from './check-node.js'
export { checkClusterSettings, defaultClusterSettings } from './cluster.js'
export { replicasMax } from './mode.js'
export { checkName, resolveServiceSpec } from './resolve-service.js'
export { canAdvance, isTerminal, parseTaskId, rank, taskId, taskStates } from './task.js'

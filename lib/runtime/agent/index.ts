/**
 * agent: the worker's side. Runs the tasks assigned to this node and reports their states.
 *
 * May import: base, wire, storage, model, contract, overlay/transport, files, drivers. Must never know: raft, the store.
 * Source: Docker Swarm's agent.
 * @module
 */
export { Agent, type AgentLink, type AgentOptions } from './agent.js'
export type { TaskStateListener } from './task-state-listener.js'
export type { TaskNames, TaskTraffic } from './task-traffic.js'

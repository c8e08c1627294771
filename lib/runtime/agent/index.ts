/**
 * The agent runs on each node and executes the tasks that the leader assigns to it. It keeps a session with the leader, starts
 * and stops tasks through runtime drivers, runs their health checks, collects their logs and reports their states. It stores its
 * tasks on disk, so that it can recover them after a restart.
 * Source: Docker Swarm's agent.
 *
 * May import: base, wire, storage, model, contract, overlay/transport, files, drivers. Must never know: raft, the store.
 * @module
 */
export { Agent, type AgentLink, type AgentOptions } from './agent.js'
export type { TaskStateListener } from './task-state-listener.js'
export type { TaskNames, TaskTraffic } from './task-traffic.js'

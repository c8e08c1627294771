/**
 * contract: declarations only. Each resource has one file with its public types and its methods. `peers/` has what peers send each other.
 *
 * May import: base, wire, model, security. Must never know: how a method is sent or carried out.
 * @module
 */
export type { Client, Cluster } from './cluster.js'

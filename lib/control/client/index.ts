/**
 * client: the core of the public `Cluster` object, and the connection to the managers behind it.
 *
 * May import: base, model, security, contract, transport. Must never know: features, how a method is carried out.
 * @module
 */
export { type CoreClientHooks, coreMembers } from './cluster.js'

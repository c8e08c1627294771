/**
 * The client side of the control API: the core of the public `Cluster` object (`services`, `tasks`, `nodes` and so on). Its
 * methods validate their input and send RPCs to a manager. The folder also handles failover between managers, and waiting for a
 * change to take effect.
 *
 * May import: base, model, security, contract, transport. Must never know: features, how a method is carried out.
 * @module
 */
export {}

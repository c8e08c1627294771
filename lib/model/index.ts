/**
 * model: the cluster's replicated records (services, tasks, nodes and others) as readonly types, with the validation of user
 * input and pure helper functions. Clients, managers and workers all share these definitions. The objects follow Docker Swarm's.
 *
 * May import: base, wire. Must never know: who stores or sends them.
 * @module
 */
export {}

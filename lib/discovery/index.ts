/**
 * discovery: finds the tasks of a service and chooses among them. Pure.
 *
 * May import: base, model. Must never know: sockets, timers, where the routes come from.
 * @module
 */
export { Balancer, type Choice } from './balancer.js'
export { findPort, type PortRef, portRefOf } from './port-ref.js'
export { RouteTable } from './route-table.js'
export { namesOn, portByName, portByNumber } from './service-names.js'
export { stackOf, variablesFor } from './service-variables.js'

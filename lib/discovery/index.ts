/**
 * discovery: finds the tasks of a service and chooses among them. Pure.
 *
 * May import: base, model. Must never know: sockets, timers, where the routes come from.
 * @module
 */
export { Balancer, type Choice } from './balancer.js'
export { RouteTable } from './destinations.js'
export { findPort, type PortRef, portRefOf } from './port-ref.js'
export { namesOn, portByName, portByNumber } from './service-names.js'
export { stackOf, variablesFor } from './service-variables.js'

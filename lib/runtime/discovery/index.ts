/**
 * discovery: finds the tasks of a service and chooses among them. Pure.
 *
 * May import: base, model, contract. Must never know: sockets, timers, how the catalog and rows arrive.
 * @module
 */
export { Balancer, type BalancerRequest } from './balancer.js'
export { CanaryCounter } from './canary-counter.js'
export { Catalog } from './catalog.js'
export { byServiceAndSlot, type CachedEndpointRow, diffEndpoints, endpointKey, endpointsOf } from './endpoints.js'
export { findPort, type PortRef, portRefOf } from './port-ref.js'
export { namesOn, portByName, portByNumber } from './service-names.js'
export { stackOf, variablesFor } from './service-variables.js'
export { type OpenTraffic, TrafficCounter } from './traffic-counter.js'

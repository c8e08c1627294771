/**
 * Service discovery and load balancing. Each node keeps a copy of the catalog, which is the leader's list of reachable services
 * and tasks. This folder resolves names and ports from it, picks a task for each connection, and counts traffic for canaries and
 * autoscaling. It does no I/O, and needs no manager to serve a request.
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

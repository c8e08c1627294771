/** A simulator for the SWIM failure detector, which runs many members in virtual time, and the scenarios measured with it. */

export { healthyNetwork, OverlayNetwork } from './conditions.js'
export { OverlaySim } from './overlay-sim.js'
export * from './scenarios.js'

export { healthyNetwork, OverlayNetwork } from './conditions.js'
export { OverlaySim } from './overlay-sim.js'
export * from './scenarios.js'

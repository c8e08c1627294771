/**
 * Runs the simulated drill, a chaos test of examples/shop, for a range of seeds. Each seed generates its own changes and faults.
 */
import { holdSeeds } from './hold-seeds.js'

holdSeeds(66, 110)

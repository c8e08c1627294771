/**
 * Runs the simulated drill, a chaos test of examples/shop, for a range of seeds. Each seed generates its own changes and faults.
 */
import { testDrillSeeds } from './test-seeds.js'

testDrillSeeds(1, 20)

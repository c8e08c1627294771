/**
 * Runs the simulated drill, a chaos test, for the seeds 156 to 200. Real managers and agents run examples/shop on three simulated
 * hosts in virtual time. Each seed draws 2 to 8 steps: operations (such as deploys, rollbacks, drains, volume moves and restores)
 * and faults (such as crashes, power cuts, partitions, and full or destroyed disks), which may overlap.
 *
 * Checkers watch the simulated containers and volumes. A seed fails on data loss, an outage or a failed command that its steps do
 * not explain. It also fails if a command hangs or falsely reports success, an outage raises no alert, a namespace is not
 * isolated, or the cluster does not converge. Replay one with `npm run drill -- --simulated --seed N`.
 */
import { testDrillSeeds } from './test-seeds.js'

testDrillSeeds(156, 200)

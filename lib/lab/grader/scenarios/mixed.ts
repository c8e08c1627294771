/**
 * Reuses the Raft grader's earlier scenarios in its persistence and snapshot stages, by adding random restarts and snapshots. `d`
 * is the `ScenarioDirector` that drives the simulated servers. `d.some` picks a random count, and `d.examine` restarts a server
 * to check what it persisted.
 */
import type { Scenario, ScenarioDirector } from '../director.js'

/** More restarts would leave nothing of the scenario. */
const restartsMax = 3

/** A scenario of an earlier stage, in which servers also restart, or take snapshots and restart. */
export function withRestarts(scenario: Scenario, stage: 'persistence' | 'snapshots'): Scenario {
  const hasSnapshots = stage === 'snapshots'
  return {
    ...scenario,
    name: `${scenario.name}, with ${hasSnapshots ? 'snapshots and ' : ''}restarts`,
    play(d) {
      if (hasSnapshots) applySome(d)
      const snapshotChance = hasSnapshots ? 1 / d.some(1, 3) : 0
      let restarts = d.some(hasSnapshots ? 0 : 1, restartsMax)
      d.afterDelivery = (id) => {
        if (d.chance(snapshotChance)) d.snapshot(id)
        if (d.chance(d.leads(id) ? 0.02 : 0.2) && restarts-- > 0) d.restart(id)
      }
      scenario.play(d)
      d.afterDelivery = undefined
      for (const id of d.all) if (d.chance(0.5)) d.examine(id)
    },
  }
}

/**
 * Gives the servers something to take a snapshot of: elects a leader, commits a few commands and has all servers apply them. Then
 * restarts the leader, so that the scenario begins without one.
 */
export function applySome(d: ScenarioDirector): void {
  const { a } = d.cast
  d.install(a)
  d.commit(a, d.allBut(a), d.some(1, 3))
  d.announceCommit(a, d.allBut(a))
  d.restart(a)
  d.forgetLeader(d.allBut(a))
}

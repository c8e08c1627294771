/**
 * Chooses the scenario that the Raft grader plays for a given stage and seed. Scenarios repeat, and vary with `round`, which
 * counts the repetitions.
 */
import type { Scenario } from '../director.js'
import { type GraderStage, stages } from '../report.js'
import { electionScenarios } from './election.js'
import { withRestarts } from './mixed.js'
import { persistenceScenarios } from './persistence.js'
import { randomFaults } from './random-faults.js'
import { replicationScenarios } from './replication.js'
import { snapshotScenarios } from './snapshots.js'

const scripted: Readonly<Record<GraderStage, readonly Scenario[]>> = {
  election: electionScenarios,
  replication: replicationScenarios,
  persistence: persistenceScenarios,
  snapshots: snapshotScenarios,
}
/** How often a stage plays each of its own scenarios, and each of the earlier stages' with its own faults mixed in. */
const ownRounds = 12
const mixedRounds = 4

/** The first seeds play the stage's own scenarios, the next those of earlier stages, and all others random faults. */
export function scenarioOf(stage: GraderStage, seed: number): { readonly scenario: Scenario; readonly round: number } {
  let left = seed - 1
  for (const [scenarios, rounds] of [
    [scripted[stage], ownRounds],
    [earlierScenarios(stage), mixedRounds],
  ] as const) {
    const round = Math.floor(left / scenarios.length)
    if (round < rounds) return { scenario: scenarios[left % scenarios.length] as Scenario, round }
    left -= rounds * scenarios.length
  }
  return { scenario: randomFaults(stage), round: seed }
}

function earlierScenarios(stage: GraderStage): Scenario[] {
  if (stage !== 'persistence' && stage !== 'snapshots') return []
  return stages.slice(0, stages.indexOf(stage)).flatMap((earlier) => scripted[earlier].map((each) => withRestarts(each, stage)))
}

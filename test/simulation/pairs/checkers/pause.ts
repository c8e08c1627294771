/**
 * Checks in the pairwise tests, which run on a simulated cluster, that a paused rolling update replaces no further replicas. A
 * violation is reported under the `settings` invariant.
 */
import type { PairSimulation } from '../simulation/simulation.js'

/** A command that was issued this long before the pause may still arrive after it. */
const inFlightMs = 100

/**
 * Checks that the rollout stays paused during `work`, unless another command changes it. Call this once the pause is
 * acknowledged.
 */
export async function checkPause(sim: PairSimulation, requestedAtMs: number, work: () => Promise<void>): Promise<void> {
  const { records, checker } = sim
  // Refresh `records`, the test's view of the leader's state.
  checker.record()
  const rollout = records.service()?.rollout
  // The replicas (slots) that still have an older version at the pause.
  const outdated = records
    .newestTasks()
    .filter(({ specVersion }) => specVersion < (rollout?.specVersion ?? 0))
    .map(({ slot }) => slot)
  await work()
  // A rollback, or another rollout command since the pause, may legitimately replace tasks.
  if (
    rollout === undefined ||
    rollout.rollback !== undefined ||
    checker.progress.requestedAfter(requestedAtMs - inFlightMs).length > 0
  )
    return
  const hasSpread = records
    .newestTasks()
    .some(({ slot, specVersion }) => outdated.includes(slot) && specVersion >= rollout.specVersion)
  if (hasSpread || records.service()?.rollout?.phase !== 'paused')
    checker.finds({ promise: 'settings', text: 'the paused rollout has gone on' })
}

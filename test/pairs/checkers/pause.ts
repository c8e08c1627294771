/** A part of the promise of settings: a paused update reaches no further slot. */
import type { PairSimulation } from '../simulation/simulation.js'

/** A command that was given this much earlier may still arrive after the pause. */
const inFlightMs = 100

/** Call once the pause is acknowledged. It holds during `work`, unless another command steers the rollout. */
export async function checkPause(sim: PairSimulation, requestedAtMs: number, work: () => Promise<void>): Promise<void> {
  const { records, checker } = sim
  checker.record()
  const rollout = records.service()?.rollout
  const outdated = records
    .newestTasks()
    .filter(({ specVersion }) => specVersion < (rollout?.specVersion ?? 0))
    .map(({ slot }) => slot)
  await work()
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

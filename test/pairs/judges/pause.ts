/** A part of the promise of settings: a paused update reaches no further slot. */
import type { World } from '../world/world.js'

/** Call once the pause is acknowledged. It holds during `work`, unless another command steers the rollout. */
export async function judgePause(world: World, work: () => Promise<void>): Promise<void> {
  const { records, judge, time } = world
  judge.record()
  const [sinceMs, rollout] = [time.nowMs, records.service()?.rollout]
  const outdated = records
    .newestTasks()
    .filter(({ specVersion }) => specVersion < (rollout?.specVersion ?? 0))
    .map(({ slot }) => slot)
  await work()
  if (rollout === undefined || rollout.rollback !== undefined || judge.progress.askedAfter(sinceMs - 1).length > 0) return
  const hasSpread = records
    .newestTasks()
    .some(({ slot, specVersion }) => outdated.includes(slot) && specVersion >= rollout.specVersion)
  if (hasSpread || records.service()?.rollout?.phase !== 'paused')
    judge.finds({ promise: 'settings', text: 'the paused rollout has gone on' })
}

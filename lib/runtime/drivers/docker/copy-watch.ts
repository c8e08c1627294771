/**
 * Watches this node's writable copy of files that a deploy uploaded, and reports to the leader whether it now holds data, for
 * example because tasks have modified it. If the node is lost, the leader moves its tasks only if the copy was unchanged.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { isMeantForData } from '../../files/merge.js'
import { type CopyLocation, type FilesCopyState, isUnchanged, stateOf } from './files-copy.js'

export interface WatchedCopy {
  /** The path as the stack file has it. */
  readonly source: string
  /** Runs `work` while no newly uploaded files are being merged into the copy. */
  open(work: (location: CopyLocation) => Promise<void>): Promise<void>
  /** Resolves with false if the report may be lost. */
  report(isData: boolean): Promise<boolean>
}

/** The pause is a multiple of the last check's duration, so that checks take 2% of the time. A first write can go unseen that long. */
const pause = { minMs: 2_000, factor: 50, maxMs: 60_000 }

/** Resolves when the leader knows that the copy holds data, or at the abort. Never rejects. */
export async function watchCopy({ source, open, report }: WatchedCopy, signal: AbortSignal): Promise<void> {
  // `state` records the files as they were uploaded. `reported` is the last value of `isData` that the leader has received.
  let [state, isData, reported]: [FilesCopyState?, boolean?, boolean?] = []
  for (let pauseMs = pause.minMs; reported !== true;) {
    await sleep(pauseMs, undefined, { signal, ref: false }).catch(() => undefined) // aborted
    if (signal.aborted) return
    const check = async (location: CopyLocation): Promise<void> => {
      const startMs = performance.now()
      if (state !== undefined && (await isUnchanged(location, state))) isData = false
      else {
        // A merge may have changed the copy since the state was read.
        state = await stateOf(location)
        isData = isMeantForData(source, new Map(state.base)) || !(await isUnchanged(location, state))
      }
      pauseMs = Math.min(pause.maxMs, Math.max(pause.minMs, pause.factor * (performance.now() - startMs)))
    }
    // If the engine is unreachable, the last report remains valid.
    const isRead =
      isData === true ||
      (await open(check).then(
        () => true,
        () => false,
      ))
    if (signal.aborted) return
    if (isRead && isData !== reported && (await report(isData === true))) reported = isData
  }
}

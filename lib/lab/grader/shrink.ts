/**
 * Removes ever smaller slices of a schedule while it still fails (delta debugging, Zeller and Hildebrandt 2002).
 * `stillFails` returns the actions that the failing replay has used, or undefined if the replay does not fail in the same way.
 */
export function shrinkSchedule<Action>(
  schedule: readonly Action[],
  stillFails: (candidate: readonly Action[]) => readonly Action[] | undefined,
  hasBudget: () => boolean,
): readonly Action[] {
  let best = schedule
  let lengthBefore: number
  do {
    lengthBefore = best.length
    for (let size = Math.ceil(best.length / 2); size >= 1; size = size > 4 ? Math.ceil(size / 2) : size - 1) {
      // From the end, because the later actions depend on the earlier ones. Small slices are tried at every position.
      for (let end = best.length; end > 0 && hasBudget(); end = Math.min(best.length, end - (size > 4 ? size : 1)))
        best = stillFails([...best.slice(0, Math.max(0, end - size)), ...best.slice(end)]) ?? best
    }
  } while (best.length < lengthBefore && hasBudget())
  return best
}

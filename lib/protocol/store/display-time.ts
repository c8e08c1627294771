/** Events and audit entries show the wall clock, although the leader's time stays ahead after a corrected jump. Pure. */
import { levelOf } from '../../model/level.js'
import type { StoreView } from './view.js'

/** People do not notice less, and the clocks of two leaders often differ by this much. */
export const displayAheadMs = 1_000

/** The field of an event or an audit entry that gives its time to people, if that differs from `atMs`. */
export function displayTime(
  view: StoreView,
  { atMs, wallMs = atMs }: { readonly atMs: number; readonly wallMs?: number | undefined },
): { readonly wallMs?: number } {
  return atMs - wallMs > displayAheadMs && levelOf(view.cluster) >= 8 ? { wallMs } : {}
}

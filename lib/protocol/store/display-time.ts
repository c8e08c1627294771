/**
 * Chooses the timestamp that events and audit entries display. A command's `atMs` never goes back, so it stays ahead after the
 * leader's clock has jumped forward and been corrected. In that case the wall clock is stored too.
 */
import { supports } from '../../model/capabilities.js'
import type { StoreView } from './view.js'

/** The smallest difference worth recording. People do not notice less, and the clocks of two leaders often differ by this much. */
export const displayAheadMs = 1_000

/**
 * Returns `{ wallMs }` if `atMs` is noticeably ahead of it, and all managers know that field (feature level 8). Otherwise returns
 * no field.
 */
export function displayTime(
  view: StoreView,
  { atMs, wallMs = atMs }: { readonly atMs: number; readonly wallMs?: number | undefined },
): { readonly wallMs?: number } {
  return atMs - wallMs > displayAheadMs && supports(view.cluster, 'displayTimes') ? { wallMs } : {}
}

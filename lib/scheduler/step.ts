/** What the ways of placing tasks hand back to the scheduler. */
import type { Op } from '../protocol/store/command.js'
import type { PlacementReport } from './explain.js'

/** One step of a placement. The caller may yield to the event loop between steps. */
export interface PlacementStep {
  readonly ops: readonly Op[]
  readonly report: PlacementReport | undefined
  /** Capacity becomes free at this time, without a change of the tables. */
  readonly wakeAtMs?: number
}

export const emptyPlacementStep: PlacementStep = { ops: [], report: undefined }

/** Rows examined between two steps while reading the view: well under a millisecond. */
export const rowsPerStep = 2_000

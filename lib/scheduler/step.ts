/** The unit of output of a scheduling pass: operations that assign tasks to nodes, and a report if some tasks found no node. */
import type { Op } from '../protocol/store/command.js'
import type { PlacementReport } from './explain.js'

/** One step of a placement. The caller may yield to the event loop between steps. */
export interface PlacementStep {
  readonly ops: readonly Op[]
  readonly report: PlacementReport | undefined
  /** Run another pass at this time, when capacity becomes free without any change in the store. */
  readonly wakeAtMs?: number
}

export const emptyPlacementStep: PlacementStep = { ops: [], report: undefined }

/** Rows examined between two steps while reading the view: well under a millisecond. */
export const rowsPerStep = 2_000

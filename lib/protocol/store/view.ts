import type { TableReaders } from './rows.js'

/**
 * Synchronous read access to the replicated tables, for planners and other readers. Records are frozen. Each resource declares its
 * members in `resources/NAME/rows`.
 * Iteration order is fixed (ids ascending; tasks by slot, then generation), so that equal tables give equal plans.
 */
export interface StoreView extends Omit<TableReaders, 'forgetSlots'> {
  /** Raft index of the last applied entry. */
  readonly version: number
  /** The estimated memory of the records of `weighedKinds`. */
  readonly weighedBytes: number
}

/** Builds the store operation that raises the cluster's feature level. */

import type { Op } from '../../../protocol/store/command.js'

export interface LevelOpInput {
  readonly wallMs: number
  /** The leader's `expect` option: the number of managers that the cluster should have. */
  readonly expect: number | undefined
  /**
   * True if a manager that bootstrapped the cluster has no data directory. An earlier cluster with the same apps may then have
   * vanished, so fencing tokens start from the wall clock. The store ignores that once it can have issued a token.
   */
  readonly isEphemeral?: boolean
}

/** The fields are set by the same operation as the level, so that no fencing token is issued before its starting value is set. */
export function levelOp(level: number, { wallMs, expect, isEphemeral }: LevelOpInput): Op {
  return { op: 'cluster.level', level, ...(expect !== undefined && { expect }), ...(isEphemeral && { fencesFromMs: wallMs }) }
}

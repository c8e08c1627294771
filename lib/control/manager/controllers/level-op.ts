/** Builds the operation that raises the cluster's level. Pure. */
import type { Op } from '../../../protocol/store/command.js'

export interface LevelOpInput {
  /** The cluster's level so far. */
  readonly from: number
  readonly wallMs: number
  /** The leader's option `expect`. */
  readonly expect: number | undefined
  /** A founder has no directory, so an earlier cluster with the same apps may have ended without a trace. */
  readonly isEphemeral: boolean
}

/** The first level with fences. */
const fencesLevel = 3
/** The first level whose managers apply the fields of a founding. */
const bootstrapFieldsLevel = 5

/** The fields travel with the level, so that no fence is granted before its base is set. */
export function levelOp(level: number, { from, wallMs, expect, isEphemeral }: LevelOpInput): Op {
  if (level < bootstrapFieldsLevel) return { op: 'cluster.level', level }
  const fences = isEphemeral && from < fencesLevel && { fencesFromMs: wallMs }
  return { op: 'cluster.level', level, ...(expect !== undefined && { expect }), ...fences }
}

/**
 * Orders concurrent deploys of a stack. Each deploy starts by taking a sequence number, its "place in line". Once a later deploy
 * has written, the cluster rejects the writes of earlier ones. `protocol/store/resources/release/fence-ops` has the rules.
 */

import { isSkeinError } from '../../../base/errors.js'
import type { Workflow } from '../../../control/client/workflow.js'
import { releasesOver } from '../releases.js'

/** Undefined for a caller that may not write. Such a caller can still wait for an unchanged stack. */
export async function takePlaceInLine({ calls, call }: Workflow): Promise<number | undefined> {
  return await releasesOver(calls)
    .enter(call)
    .catch((error: unknown) => {
      if (isSkeinError(error, 'ERR_SKEIN_FORBIDDEN')) return undefined
      throw error
    })
}

/** A deploy that began later has won. */
export function isOvertaken(error: unknown): boolean {
  return isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT') && error.detail.overtakenBy !== undefined
}

/** The stack has changed since it was read, and the deploy may compare its files again. */
export function isOutdated(error: unknown): boolean {
  return isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT') && !isOvertaken(error)
}

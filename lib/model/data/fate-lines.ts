/**
 * Formats the preview of what happens to services' data, for commands that stop or move tasks. A "fate" is the outcome for one
 * storage location, such as kept, moved or erased.
 */

import { isSkeinError } from '../../base/errors.js'
import { withNamespaceFlag } from '../tenants/namespace-flag.js'
import type { DataFate, DataOperation } from './fates.js'

/** A service with many replicas would fill the screen. */
const linesMax = 10

/** Asks the cluster for the preview. Returns no lines if that fails, so that the command itself can proceed. */
export async function dataLinesOf<Options>(
  volumes: { plan(operation: DataOperation, o: Options): Promise<readonly DataFate[]> },
  operation: DataOperation,
  o: NoInfer<Options>,
): Promise<readonly string[]> {
  const fates = await volumes.plan(operation, o).catch((error: unknown) => {
    if (isSkeinError(error, 'ERR_SKEIN_ABORTED')) throw error
    return []
  })
  // A move reports its own progress.
  return linesOfFates(fates.filter(({ fate }) => fate !== 'moved'))
}

export function linesOfFates(fates: readonly DataFate[]): readonly string[] {
  const lines = fates
    .slice(0, linesMax)
    .map(({ namespace, text }) => (namespace === undefined ? text : `${namespace}/${withNamespaceFlag(text, namespace)}`))
  return fates.length > linesMax ? [...lines, `${fates.length - linesMax} more places are affected; see \`skein events\``] : lines
}

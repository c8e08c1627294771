import type { ControlDeps } from '../../../control/manager/api/deps.js'
import type { DataCopy } from '../../../model/data/transfer.js'
import { nodeOfCopy } from '../../../protocol/store/resources/transfer/queries.js'
import { missingCopies } from './copies.js'

/** If an engine takes longer, its copies are assumed to exist. */
const responseTimeoutMs = 1_000

/**
 * Asks the engines which of these snapshots and other data copies still exist. The records are reconciled only periodically, so
 * they may list some that were deleted outside skein.
 */
export async function existingCopies(
  { store, engines }: Pick<ControlDeps, 'store' | 'engines'>,
  before: readonly DataCopy[],
): Promise<DataCopy[]> {
  const holders = new Set(before.map((copy) => nodeOfCopy(store.view(), copy)?.id))
  const responses = await engines.callAll(
    engines.nodes().filter(({ id }) => holders.has(id)),
    'listVolumes',
    {},
    responseTimeoutMs,
  )
  const gone = new Set(
    responses.flatMap(({ node, response }) => missingCopies(store.view(), { node: node.id, volumes: response, before })),
  )
  return before.filter((copy) => !gone.has(copy))
}

import type { ControlDeps } from '../../../control/manager/api/deps.js'
import type { DataCopy } from '../../../model/data/transfer.js'
import { nodeOfCopy } from '../../../protocol/store/resources/transfer/queries.js'
import { missingCopies } from './copies.js'

/** The copies of a slower engine count as present. */
const responseTimeoutMs = 1_000

/** Leaves out the copies that were deleted from their engines since the controller's last round. */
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

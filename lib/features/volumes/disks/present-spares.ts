import type { ControlDeps } from '../../../control/manager/api/deps.js'
import type { Spare } from '../../../model/data/transfer.js'
import { nodeOfSpare } from '../../../protocol/store/resources/transfer/queries.js'
import { goneSpares } from './copies.js'

/** The copies of a slower engine count as present. */
const responseTimeoutMs = 1_000

/** Leaves out the copies that were deleted from their engines since the controller's last round. */
export async function presentSpares(
  { store, engines }: Pick<ControlDeps, 'store' | 'engines'>,
  before: readonly Spare[],
): Promise<Spare[]> {
  const holders = new Set(before.map((spare) => nodeOfSpare(store.view(), spare)?.id))
  const responses = await engines.askAll(
    engines.nodes().filter(({ id }) => holders.has(id)),
    'listVolumes',
    {},
    responseTimeoutMs,
  )
  const gone = new Set(
    responses.flatMap(({ node, response }) => goneSpares(store.view(), { node: node.id, volumes: response, before })),
  )
  return before.filter((spare) => !gone.has(spare))
}

import type { ControlDeps } from '../../../control/manager/api/deps.js'
import type { Spare } from '../../../model/data/transfer.js'
import { nodeOfSpare } from '../../../protocol/store/resources/transfer/queries.js'
import { goneSpares } from './copies.js'

/** The copies of a slower engine count as present. */
const answerWithinMs = 1_000

/** Leaves out the copies that were deleted from their engines since the controller's last round. */
export async function presentSpares(
  { store, engines }: Pick<ControlDeps, 'store' | 'engines'>,
  before: readonly Spare[],
): Promise<Spare[]> {
  const holders = new Set(before.map((spare) => nodeOfSpare(store.view(), spare)?.id))
  const answers = await engines.askAll(
    engines.nodes().filter(({ id }) => holders.has(id)),
    'listVolumes',
    {},
    answerWithinMs,
  )
  const gone = new Set(
    answers.flatMap(({ node, answer }) => goneSpares(store.view(), { node: node.id, volumes: answer, before })),
  )
  return before.filter((spare) => !gone.has(spare))
}

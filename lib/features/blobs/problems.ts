/**
 * Reports a problem (an alert in `skein status`) when stored images and files have no live replica, or have only one although
 * another node could store a second. Pure.
 */

import { listSome } from '../../base/text/list-some.js'
import { type FoundProblem, nodeProblemId, type ProblemContext, type ProblemId } from '../../control/manager/problem-context.js'
import { closedBecause, headOf, type ProblemOutcome, recovered, unknownBecause } from '../../control/manager/problem-outcome.js'
import { namespaceOf } from '../../model/tenants/namespace.js'
import { type BlobUse, blobUses, describeBlobUses } from '../../protocol/store/resources/blob/queries.js'
import { blobStoresOf, liveHolders, takersOf } from './leader/placement.js'

/** The grace period before a single replica is reported. Replicating a large image takes this long. */
const secondCopyMs = 120_000

export const blobProblems = { finders: [findBlobs], endings: { blobs: endOfBlobs } }

/** One entry for each namespace whose images and files are lost, and one for each with single copies. */
function* findBlobs({ view }: ProblemContext): Generator<FoundProblem> {
  if (view.blobCount() === 0) return
  const blobStores = blobStoresOf(view)
  const groups = new Map<ProblemId, { readonly isLost: boolean; readonly uses: [BlobUse, ...BlobUse[]] }>()
  for (const use of blobUses(view)) {
    const copies = liveHolders(view, use.blob).length
    if (copies > 1 || (copies === 1 && takersOf(view, use.blob, blobStores).length === 0)) continue
    const id: ProblemId = `blobs/${namespaceOf(use.blob)}/${copies === 0 ? 'lost' : 'single'}`
    if (!groups.get(id)?.uses.push(use)) groups.set(id, { isLost: copies === 0, uses: [use] })
  }
  for (const [id, { isLost, uses }] of groups) {
    const { blob } = uses[0]
    const holders = new Set(uses.flatMap((each) => each.blob.holders))
    yield {
      id,
      kind: 'copies',
      severity: 'warning',
      title: `${isLost ? 'No node that is up holds' : 'Only one node holds'} some of the stored images and files`,
      detail: listSome(describeBlobUses(uses)),
      remedy: isLost
        ? 'bring back the nodes that are down, or deploy or push again'
        : "the leader's log explains why there is no second replica",
      scope: namespaceOf(blob),
      graceMs: isLost ? 0 : secondCopyMs,
      causes: [...holders].filter((node) => view.node(node)?.state === 'down').map(nodeProblemId),
    }
  }
}

/** Decides how a problem that is no longer detected has ended. */
function endOfBlobs({ view }: ProblemContext, subject: string): ProblemOutcome {
  const [namespace, lack] = headOf(subject)
  const copies = [...blobUses(view)].flatMap(({ blob }) =>
    namespaceOf(blob) === namespace ? liveHolders(view, blob).length : [],
  )
  if (copies.length === 0) return closedBecause('nothing uses them any more')
  if (copies.includes(0)) return unknownBecause('their node is down', `blobs/${namespace}/lost`)
  return lack === 'single' && copies.includes(1) ? closedBecause('no other node can store a replica') : recovered
}

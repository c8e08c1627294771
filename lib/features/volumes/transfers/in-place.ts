/**
 * Imports a volume whose data is missing after a disaster recovery (`cluster.rebuild`). Nothing can be overwritten and no task
 * can start, so the upload is written straight into the volume or directory instead of being staged. That takes half the space
 * and time, and none of the namespace's snapshot quota.
 */

import { type DataCopy, isWithin } from '../../../model/data/transfer.js'
import { describeData, isPath, sourceOf, unseenMark } from '../../../model/data/volume.js'
import type { Op } from '../../../protocol/store/command.js'
import { closureOf } from '../../../protocol/store/resources/transfer/queries.js'
import { volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { DataPlace } from '../../../runtime/drivers/engine-data.js'
import { warningsOfFollowers } from '../stacks/present-files.js'
import { inspectTimeoutMs, type TransferDeps, transferError } from './begin.js'
import { labelsOf } from './restore-plan.js'
import { visibleLocations } from './seen-data.js'

/** The upload's location, with the images' own volumes inside it. */
export async function inPlaceLocations(deps: TransferDeps, copy: DataCopy, signal?: AbortSignal): Promise<readonly DataPlace[]> {
  const view = deps.store.view()
  const locations = copy.sources.map((source) => ({ source, labels: labelsOf(view, source) }))
  return (await visibleLocations(deps, { node: copy.node, names: namesIn(view, copy), isWritten: true }, locations, signal))
    .places
}

/**
 * The operations that record the finished upload as a completed restore, and point the volume's records at the new data, all in
 * one Raft command.
 */
export async function arrivalOps({ store, engines }: TransferDeps, id: string, copy: DataCopy): Promise<readonly Op[]> {
  const { node, nodeName, sources, sizeBytes } = copy
  const [source = ''] = sources
  const [name = ''] = copy.names
  const [inspection] = await engines.call(node, 'inspectData', { sources }, inspectTimeoutMs)
  // The mark is a fingerprint against which later tasks check the data. `unseenMark` stands for a path that the peer cannot see.
  const mark =
    inspection?.state === 'unknown' && isPath(source) ? unseenMark : inspection?.state === 'present' ? inspection.mark : undefined
  if (mark === undefined) throw transferError(`the ${describeData(name)} on ${nodeName} is gone; repeat the command`)
  const warnings = await warningsOfFollowers({ store, engines }, name, copy)
  const ends = { from: { node, nodeName }, to: { node, nodeName } }
  return [
    {
      op: 'transfer.begin',
      id,
      kind: 'restore',
      names: namesIn(store.view(), copy),
      parts: [{ source }],
      ...ends,
      spare: copy.id,
      ...(warnings.length > 0 && { warnings }),
    },
    { op: 'transfer.step', id, from: 'preparing', to: 'syncing' },
    { op: 'transfer.report', id, pass: 1, copiedBytes: sizeBytes, totalBytes: sizeBytes },
    { op: 'transfer.finish', id, pass: 1, marks: { [source]: mark } },
  ]
}

/** The names of the records that the upload fills: its own, and those of the directories inside it. */
function namesIn(view: StoreView, { names, sources: [source = ''] }: DataCopy): readonly string[] {
  return closureOf(view, names, volumeOwnerOf(view, names[0] ?? '')?.node ?? '').filter((name) =>
    isWithin(sourceOf(name), source),
  )
}

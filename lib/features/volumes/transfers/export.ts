/**
 * The leader's side of `volumes.export`. Streams a volume's current data, or its part of a snapshot (`dataCopy`), from the node
 * that has it, as frames from which the client builds a tar archive.
 */
import { randomUUID } from 'node:crypto'
import { type DataCopy, isActive } from '../../../model/data/transfer.js'
import { describeData, sourceOf } from '../../../model/data/volume.js'
import type { BulkTransport } from '../../../protocol/contract/peers/bulk.js'
import { nodeOfCopy } from '../../../protocol/store/resources/transfer/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { frameOf } from '../../../runtime/files/mirror/changes.js'
import { dataIntegrityProblem, senderOf, type TransferDeps, transferError } from './begin.js'
import { snapshotLocationsOf } from './locations.js'
import { damageOf } from './safeguards.js'
import { visibleLocations } from './seen-data.js'

interface Export {
  readonly name: string
  readonly dataCopy: DataCopy | undefined
  /** Reads the current data while its tasks keep running. */
  readonly live?: boolean
  /** Digests of the pieces that the client already has, so that an interrupted export can resume. */
  readonly have?: Uint8Array
  /** Rejects a snapshot that fails its integrity check, instead of warning. */
  readonly mustBeIntact?: boolean
}

const requestTimeoutMs = 30_000

export async function* exportFrames(
  deps: TransferDeps & { readonly bulk: BulkTransport },
  { name, dataCopy, live, have = new Uint8Array(), mustBeIntact }: Export,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const { engines, bulk } = deps
  const view = () => deps.store.view()
  const node = dataCopy === undefined ? senderOf(view(), name).id : (nodeOfCopy(view(), dataCopy)?.id ?? dataCopy.node)
  const [source, earlier] = [sourceOf(name), writingRestoresOf(view(), name)]
  const location = dataCopy === undefined ? { source } : snapshotLocationsOf(dataCopy)[dataCopy.sources.indexOf(source)]
  const fault = dataCopy === undefined ? await dataIntegrityProblem(deps, [name], node, false) : undefined
  if (location === undefined || fault !== undefined)
    throw transferError(fault ?? `the ${describeData(name)} is inside another directory of the snapshot; export that`)
  const damage = dataCopy && (await damageOf(deps, dataCopy, [location], signal))
  if (damage !== undefined && mustBeIntact) throw transferError(`${damage}; to export what is left, name it with --copy`)
  if (damage !== undefined) yield frameOf({ type: 'warning', text: damage })
  // `stillness` is the state that containers which write the data must be in while it is read.
  const [id, stillness] = [randomUUID(), (dataCopy === undefined && !live) || dataCopy?.retired ? 'stopped' : 'running'] as const
  // Include the image VOLUMEs that are nested in the volume.
  const { places, warnings } = await visibleLocations(deps, { node, names: dataCopy ? [] : [name] }, [location], signal)
  for (const text of warnings) yield frameOf({ type: 'warning', text })
  try {
    // An offer is the address and token with which the node's data can be read.
    const offer = await engines.call(node, 'offerPass', { id, places, pass: 0, stillness }, requestTimeoutMs)
    for await (const frames of bulk.read(offer, { pass: 0, have }, signal)) {
      // Fail before the archive is completed with a checksum, because it would mix data from before and after a restore.
      if (dataCopy === undefined && writingRestoresOf(view(), name).some((each) => !earlier.includes(each)))
        throw transferError(`the ${describeData(name)} was restored during its export; repeat the export`)
      yield frames
    }
  } finally {
    await engines.call(node, 'endData', { id }, requestTimeoutMs).catch(() => undefined) // the node ends an idle session by itself
  }
}

/** The ids of the restores that may have written the data. */
function writingRestoresOf(view: StoreView, name: string): readonly string[] {
  const restores = [...view.transfers()].filter(({ kind, names }) => kind === 'restore' && names.includes(name))
  return restores.flatMap((each) => (isActive(each) && view.volume(name)?.awaits !== 'restore' ? [] : each.id))
}

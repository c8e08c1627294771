/** Where on its nodes the data of a transfer lies, and how much a copy may hold. Pure. */

import type { DataPlace } from '../../drivers/engine-data.js'
import { copyVolumeOf } from '../../model/copy-volume.js'
import { liesApart, type Spare, type Transfer } from '../../model/transfer.js'
import { quotaOf } from '../../store/nouns/namespace/quotas.js'
import { sparesIn } from '../../store/nouns/transfer/queries.js'
import type { View } from '../../store/view.js'

export function placesOf(spare: Pick<Spare, 'id' | 'kind' | 'sources'>): readonly DataPlace[] {
  return spare.sources.map((source, part) => (liesApart(spare) ? { source: copyVolumeOf(spare.id), part } : { source }))
}

export function sentPlacesOf({ spare: id, parts }: Transfer): readonly DataPlace[] {
  const sources = parts.map(({ source }) => source)
  return placesOf({ id: id ?? '', kind: id === undefined ? 'source' : 'copy', sources })
}

export function receivedPlacesOf({ id, kind, parts }: Transfer): readonly DataPlace[] {
  return kind === 'copy' ? placesOf({ id, kind, sources: parts.map(({ source }) => source) }) : parts
}

/** Undefined without a quota. @param leaving The spare copies that the new one replaces. */
export function bytesLeftIn(view: View, namespace: string | undefined, leaving: readonly Spare[]): number | undefined {
  const limit = quotaOf(view, namespace, 'volumeCopyBytes')
  return limit && sparesIn(view, namespace).reduce((left, spare) => left - (leaving.includes(spare) ? 0 : spare.sizeBytes), limit)
}

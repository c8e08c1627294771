/**
 * The dependencies and helpers shared by the leader's code for blobs (image layers and uploaded files). A holder is a node that
 * stores a replica of a blob.
 */
import { SkeinError } from '../../../base/errors.js'
import type { ControlDeps } from '../../../control/manager/api/deps.js'
import { type StoredBlob, shortDigest } from '../../../model/data/blob.js'
import type { BlobLocation } from '../../../protocol/contract/data/blobs.js'
import { type BlobStoreCaller, blobStoreOf } from '../../../protocol/contract/peers/blob-store.js'
import type { BulkTransport } from '../../../protocol/contract/peers/bulk.js'
import type { Store } from '../../../protocol/store/store.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { liveHolders } from './placement.js'

export interface BlobDeps extends Pick<ControlDeps, 'clock' | 'logger' | 'node' | 'openSecret'> {
  readonly store: Pick<Store, 'view' | 'submit' | 'onChange' | 'onWrite' | 'time'>
  readonly bulk: BulkTransport
  readonly callBlobStore: BlobStoreCaller
  /** Resolves once a majority has confirmed that this manager still leads. */
  confirm(): Promise<void>
}

/**
 * The key and the holders that the node `reader` needs to fetch a blob. Its own replica comes first. Otherwise the order depends
 * on its id, which spreads the load.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if no node that is up has a replica
 */
export function blobLocationFor(
  view: StoreView,
  blob: StoredBlob,
  reader: string,
  openSecret: BlobDeps['openSecret'],
): BlobLocation {
  const { digest, sizeBytes, file, image } = blob
  const live = liveHolders(view, blob)
  if (file === undefined || live.length === 0) {
    const names = blob.holders.flatMap((id) => view.node(id)?.name ?? [])
    const reason = blob.isRestored
      ? 'the backup did not hold it'
      : names.length > 0
        ? `${names.join(' and ')} had it`
        : 'it was lost'
    const message = `blob ${shortDigest(digest)} is on no node that is up: ${reason}; deploy or push it again`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'blob', reason: 'data-unavailable' })
  }
  const turned = reader.charCodeAt(0) % 2 === 0 ? live : live.toReversed()
  const rank = ({ id, state }: (typeof live)[number]): number => (id === reader ? 0 : state === 'ready' ? 1 : 2)
  const holders = turned.toSorted((a, b) => rank(a) - rank(b)).map((node) => ({ ...blobStoreOf(node), name: node.name }))
  return { digest, sizeBytes, key: openSecret(blob), file, holders, ...(image && { image }) }
}

/** Returns a `catch` handler that prefixes the error with the node's name. */
export function rethrowWithNodeName(view: StoreView, node: string): (cause: unknown) => never {
  const name = view.node(node)?.name ?? node
  return (cause) => {
    throw cause instanceof SkeinError
      ? new SkeinError(cause.code, `node ${name}: ${cause.message}`, cause.detail, { cause })
      : cause
  }
}

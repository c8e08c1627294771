/**
 * Imports volume data into a simulated engine, and exports it. A volume's content is represented by a number, so each archive has
 * one file that contains that number. A ticket identifies one transfer.
 */
// Virtual time would run on while this module is read from the disk.
import '../../../../lib/features/volumes/volume-archives.js'
import type { BulkOffer, BulkTransport } from '../../../../lib/protocol/contract/peers/bulk.js'
import { changesIn, frameOf } from '../../../../lib/runtime/files/mirror/changes.js'
import { archiveEnd, headerOf, paddingOf } from '../../../../lib/runtime/files/tar.js'

/** By ticket, the uploads that have not ended. */
const uploads = new Map<string, { readonly frames: Uint8Array[]; readonly keep: (content: number) => void }>()

/** By ticket, the content that an export reads. */
const exported = new Map<string, () => number>()

export function offerExport(offer: BulkOffer, read: () => number): BulkOffer {
  exported.set(offer.ticket, read)
  return offer
}

export function archiveOf(content: number): readonly Uint8Array[] {
  const text = Buffer.from(String(content))
  const header = headerOf({ path: 'content', type: 'file', mode: 0o644, sizeBytes: text.length, modifiedMs: 0 })
  return [header, text, paddingOf(text.length), archiveEnd]
}

/** Registers an upload. `keep` is called with the uploaded content once it is complete. */
export function offerUpload(offer: BulkOffer, keep: (content: number) => void): BulkOffer {
  uploads.set(offer.ticket, { frames: uploads.get(offer.ticket)?.frames ?? [], keep })
  return offer
}

/**
 * Stands in for the transport of large transfers. Each `write` stores one frame, and a write without bytes completes the upload.
 */
export const uploadBulk: BulkTransport = {
  offer() {
    throw new Error('only engines make offers here')
  },
  async *read({ ticket }) {
    const content = exported.get(ticket)?.()
    if (content !== undefined) yield frameOf({ type: 'data', at: 0, bytes: Buffer.concat(archiveOf(content)) })
    uploads.get(ticket)?.frames.splice(0)
    yield frameOf({ type: 'end', totalBytes: 0, changedBytes: 0 })
  },
  async write({ ticket }, _offset, chunks) {
    const upload = uploads.get(ticket)
    for await (const chunk of chunks) if (chunk.length > 0) return void upload?.frames.push(chunk)
    uploads.delete(ticket)
    if (!upload?.frames.length) return null
    for await (const change of changesIn(upload.frames)) if (change.type === 'data') upload.keep(Number(String(change.bytes)))
    return 1
  },
}

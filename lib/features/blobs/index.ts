/**
 * blobs: encrypts, stores, sends and fetches bytes that are addressed by their digest.
 * @module
 */

export { BlobStore } from './blob-store.js'
export { fetchBlob, fetchPieces, taskBlobs } from './fetch.js'
export { openPieces, pieceBytes, pieceCountOf, sealedOffsetOf, sealedSizeOf, sealPiece } from './pieces.js'
export { type BlobSource, sendBlobs, type UploadSource } from './send.js'
export { sourceOfBytes, sourceOfFile } from './sources.js'

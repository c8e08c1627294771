/**
 * Wire format of the snapshot transfer protocol:
 *
 *     request: u8 version | u8 kind | f64 index | f64 term | f64 size | u32 crc | f64 offset | u32 checksum of all else | bytes
 *     answer:  u8 version | u8 kind | f64 offset | code, line feed, message
 */
import { crc32 } from 'node:zlib'
import { SkeinError } from '../../../base/errors.js'
import { badMessage } from '../../../base/wire/decode.js'
import type { SnapshotDigest } from '../../wal/index.js'
import type { PieceResponse } from './piece-protocol.js'

/** Bytes of the file that travel together: few enough to be sent, checked and written within a millisecond or two. */
export const pieceBytes = 512 * 1024
/** Larger requests are refused without being decoded. */
const requestLimitBytes = 4 * pieceBytes
const responseLimitBytes = 4096
const messageMaxChars = 500
const version = 1
const checksumAt = 38
const headBytes = checksumAt + 4
const responseHeadBytes = 10

/**
 * A Raft leader first sends an `offer`, and then the snapshot file in pieces. The digest identifies the file by index, term, size
 * and checksum.
 */
export type PieceRequest = {
  readonly digest: SnapshotDigest
  /** Whether the request matches its checksum. */
  readonly isIntact: boolean
} & (
  | /** `frame`: the leader's MsgSnap, which belongs to the file. */ { readonly type: 'offer'; readonly frame: Uint8Array }
  | { readonly type: 'piece'; readonly offset: number; readonly bytes: Uint8Array }
)

/** `want` accepts the request and `again` rejects it. Both give the offset to send next. */
const responseKinds = ['want', 'again', 'done', 'refused'] as const

export function encodeOffer(digest: SnapshotDigest, frame: Uint8Array): Buffer {
  const request = allocatePiece(frame.length)
  pieceOf(request).set(frame)
  return writeHeader(request, 0, digest, 0)
}

/** Allocates a request buffer. Write the data into `pieceOf(buffer)`, then call `sealPiece`. */
export function allocatePiece(sizeBytes: number): Buffer {
  return Buffer.allocUnsafeSlow(headBytes + sizeBytes)
}

export function pieceOf(request: Buffer): Buffer {
  return request.subarray(headBytes)
}

/** Writes the header and checksum of a piece. The buffer may be reused later. */
export function sealPiece(request: Buffer, digest: SnapshotDigest, offset: number): Buffer {
  return writeHeader(request, 1, digest, offset)
}

/**
 * The returned bytes are views into `request`.
 * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE, ERR_SKEIN_WIRE_VERSION
 */
export function decodeRequest(request: Uint8Array): PieceRequest {
  const path = 'snapshot piece'
  requireLength(request, headBytes, requestLimitBytes, path)
  const view = Buffer.from(request.buffer, request.byteOffset, request.length)
  const kind = view[1]
  const digest = {
    index: checkInteger(view.readDoubleLE(2), 1, path),
    term: checkInteger(view.readDoubleLE(10), 1, path),
    sizeBytes: checkInteger(view.readDoubleLE(18), 1, path),
    crc: view.readUInt32LE(26),
  }
  const offset = checkInteger(view.readDoubleLE(30), 0, path)
  const isIntact = checksumOf(view) === view.readUInt32LE(checksumAt)
  const bytes = request.subarray(headBytes)
  if (kind === 0) return { type: 'offer', digest, isIntact, frame: bytes }
  if (kind === 1) return { type: 'piece', digest, isIntact, offset, bytes }
  throw badMessage(path, 'an offer or a piece', kind)
}

export function encodeResponse(response: PieceResponse): Uint8Array {
  const message = response.type === 'refused' ? `${response.code}\n${response.message.slice(0, messageMaxChars)}` : ''
  const bytes = Buffer.alloc(responseHeadBytes + Buffer.byteLength(message))
  bytes[0] = version
  bytes[1] = responseKinds.indexOf(response.type)
  bytes.writeDoubleLE('offset' in response ? response.offset : 0, 2)
  bytes.write(message, responseHeadBytes)
  return bytes
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE, ERR_SKEIN_WIRE_VERSION */
export function decodeResponse(response: Uint8Array): PieceResponse {
  const path = 'snapshot answer'
  requireLength(response, responseHeadBytes, responseLimitBytes, path)
  const view = Buffer.from(response.buffer, response.byteOffset, response.length)
  const type = responseKinds[view[1] as number]
  switch (type) {
    case 'want':
    case 'again':
      return { type, offset: checkInteger(view.readDoubleLE(2), 0, path) }
    case 'done':
      return { type }
    case 'refused': {
      const [code = '', ...lines] = view.toString('utf8', responseHeadBytes).split('\n')
      return { type, code, message: lines.join('\n') }
    }
    default:
      throw badMessage(path, 'a known answer', view[1])
  }
}

function writeHeader(bytes: Buffer, kind: number, { index, term, sizeBytes, crc }: SnapshotDigest, offset: number): Buffer {
  bytes[0] = version
  bytes[1] = kind
  bytes.writeDoubleLE(index, 2)
  bytes.writeDoubleLE(term, 10)
  bytes.writeDoubleLE(sizeBytes, 18)
  bytes.writeUInt32LE(crc, 26)
  bytes.writeDoubleLE(offset, 30)
  bytes.writeUInt32LE(checksumOf(bytes), checksumAt)
  return bytes
}

function checksumOf(request: Buffer): number {
  return crc32(request.subarray(headBytes), crc32(request.subarray(0, checksumAt)))
}

function requireLength(bytes: Uint8Array, fromBytes: number, toBytes: number, path: string): void {
  if (bytes.length < fromBytes || bytes.length > toBytes) throw badMessage(path, `${fromBytes} to ${toBytes} bytes`, bytes.length)
  if (bytes[0] === version) return
  throw new SkeinError('ERR_SKEIN_WIRE_VERSION', `${path}: of version ${bytes[0]}, this peer reads ${version}`, {
    ours: version,
    theirs: bytes[0] as number,
  })
}

function checkInteger(value: number, from: number, path: string): number {
  if (Number.isSafeInteger(value) && value >= from) return value
  throw badMessage(path, `a whole number from ${from}`, value)
}

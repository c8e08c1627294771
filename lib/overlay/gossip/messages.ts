/**
 * The gossip protocol's messages and their encoding. Each message concerns one scope, a separately replicated set of rows. A
 * digest summarises what the sender has from each owner (the node that writes a row): its `epoch`, which rises at a restart, the
 * highest row version `max`, and the version `gc` up to which deletions were purged. A delta carries an owner's rows with
 * versions in (from, to]. Decoding treats all input as untrusted.
 */

import { decode, encode } from '../../base/wire/codec.js'
import {
  array,
  badMessage,
  boolean,
  bytes,
  natural,
  object,
  optional,
  type Reader,
  read,
  string,
  tagged,
  transform,
} from '../../base/wire/decode.js'
import { bucketCount, hashBytes } from './buckets.js'
import { type Delta, deltaBytes, type GossipRow, type KeyspaceSummary } from './keyspace.js'

/** The largest encoded message, which is the limit of a link's gossip channel. */
export const gossipMessageMaxBytes = 64 * 1024
/** Approximate bytes of rows in one message. */
export const chunkBytes = 48 * 1024
/** Largest row. */
export const rowMaxBytes = 16 * 1024
/** Table names and keys are printable ASCII, so their length equals their size in bytes. */
export const nameForm = /^[\x20-\x7e]{0,256}$/

/** Upper bound for a message without its rows or owners: the longest scope name plus a range of all buckets. */
const headBytes = 2 * 1024
/** Upper bound for a summary without the owner's name: three 9-byte numbers plus length prefixes. */
const summaryHeadBytes = 32

/** Which owners a digest covers: all that the sender knows, those listed, or those in some hash buckets. */
export type DigestRange =
  { readonly of: 'all' } | { readonly of: 'listed' } | { readonly of: 'buckets'; readonly buckets: readonly number[] }

export interface OwnerSummary extends KeyspaceSummary {
  readonly owner: string
}

export type GossipMessage =
  /** An 8-byte hash of the sender's state. A receiver whose hash differs replies with a digest or bucket hashes. */
  | { readonly type: 'fingerprint'; readonly scope: string; readonly hash: Uint8Array }
  /** The sender's version summaries. With `wants-answer`, the receiver also requests the rows that it lacks. */
  | {
      readonly type: 'digest'
      readonly scope: string
      readonly range: DigestRange
      readonly answer: 'wants-answer' | 'is-answer'
      readonly owners: readonly OwnerSummary[]
    }
  /** A digest of digests, for many owners: 8 bytes for each of 256 buckets. */
  | { readonly type: 'buckets'; readonly scope: string; readonly hashes: Uint8Array }
  /** `more` is the range to request again after a truncated reply. `push` marks an unsolicited message. */
  | {
      readonly type: 'deltas'
      readonly scope: string
      readonly deltas: readonly Delta[]
      readonly push: boolean
      readonly more?: DigestRange
    }

/** How many of these owners, from the first, one digest holds. */
export function fittingCount(owners: readonly OwnerSummary[]): number {
  let availableBytes = gossipMessageMaxBytes - headBytes
  const cut = owners.findIndex(({ owner }) => {
    availableBytes -= owner.length + summaryHeadBytes
    return availableBytes < 0
  })
  return cut === -1 ? owners.length : cut
}

/** Packs deltas into messages within the size limit. Only the last message carries `more`. */
export function deltaMessages(
  scope: string,
  deltas: readonly Delta[],
  { push, more }: { readonly push: boolean; readonly more?: DigestRange },
): readonly GossipMessage[] {
  const batches: Delta[][] = []
  let bytes = 0
  for (const delta of deltas) {
    const size = deltaBytes(delta)
    const last = batches.at(-1)
    if (last === undefined || bytes + size > chunkBytes) {
      batches.push([delta])
      bytes = size
    } else {
      last.push(delta)
      bytes += size
    }
  }
  return batches.map((each, index) => ({
    type: 'deltas',
    scope,
    deltas: each,
    push,
    ...(more !== undefined && index === batches.length - 1 && { more }),
  }))
}

export function encodeGossip(message: GossipMessage): Uint8Array {
  if (message.type === 'fingerprint' || message.type === 'buckets') return encode(message)
  if (message.type === 'digest')
    return encode({ ...message, owners: message.owners.map(({ owner, epoch, gc, max }) => [owner, epoch, gc, max]) })
  const deltas = message.deltas.map(({ rows, ...rest }) => ({
    ...rest,
    rows: rows.map(({ table, key, version, value }) => [table, key, version, value ?? null]),
  }))
  return encode({ ...message, deltas })
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function decodeGossip(data: Uint8Array): GossipMessage {
  return read(messageReader, decode(data, gossipMessageMaxBytes), 'gossip')
}

const name = transform(string, (text, path) => {
  if (nameForm.test(text)) return text
  throw badMessage(path, 'at most 256 printable ASCII characters', text)
})

const row: Reader<GossipRow> = (value, path) => {
  const parts: readonly unknown[] = Array.isArray(value) ? value : []
  if (parts.length !== 4) throw badMessage(path, 'table, key, version and value', value)
  const [table, key, version, content] = parts
  return {
    table: name(table, `${path}.table`),
    key: name(key, `${path}.key`),
    version: natural(version, `${path}.version`),
    value: content === null ? undefined : boundedBytes(content, `${path}.value`),
  }
}

const summary: Reader<OwnerSummary> = (value, path) => {
  const parts: readonly unknown[] = Array.isArray(value) ? value : []
  if (parts.length !== 4) throw badMessage(path, 'owner, epoch, gc and max', value)
  const [owner, epoch, gc, max] = parts
  return {
    owner: name(owner, `${path}.owner`),
    epoch: natural(epoch, `${path}.epoch`),
    gc: natural(gc, `${path}.gc`),
    max: natural(max, `${path}.max`),
  }
}

const summaries = transform(array(summary), (owners, path) => {
  if (new Set(owners.map(({ owner }) => owner)).size === owners.length) return owners
  throw badMessage(path, 'each owner once', owners)
})

const boundedBytes = transform(bytes, (value, path) => {
  if (value.length <= rowMaxBytes) return value
  throw badMessage(path, `at most ${rowMaxBytes} bytes`, value)
})

/** Checks that versions ascend within (from, to], because the order of the keyspace's log depends on it. */
const delta: Reader<Delta> = transform(
  object({
    owner: name,
    epoch: natural,
    from: natural,
    to: natural,
    gc: natural,
    max: natural,
    reset: boolean,
    rows: array(row),
  }),
  (value, path) => {
    let last = value.from
    for (const { version } of value.rows) {
      if (version <= last) throw badMessage(`${path}.rows`, `versions rising from ${value.from}`, version)
      last = version
    }
    if (value.reset && value.from > 0) throw badMessage(`${path}.from`, '0 for a reset', value.from)
    if (last > value.to || value.to > value.max || value.gc > value.max)
      throw badMessage(path, 'from ≤ to ≤ max, gc ≤ max', value)
    return value
  },
)

const bucketNumbers = array(
  transform(natural, (value, path) => {
    if (value < bucketCount) return value
    throw badMessage(path, 'a bucket in 0..255', value)
  }),
  { lengthMax: bucketCount },
)
const range = tagged('of', {
  all: object({}),
  listed: object({}),
  buckets: object({ buckets: bucketNumbers }),
}) as Reader<DigestRange>

const answer: Reader<'wants-answer' | 'is-answer'> = (value, path) => {
  if (value === 'wants-answer' || value === 'is-answer') return value
  throw badMessage(path, 'wants-answer or is-answer', value)
}

const hash = transform(bytes, (value, path) => {
  if (value.length === hashBytes) return value
  throw badMessage(path, '8 bytes', value)
})

const hashes = transform(bytes, (value, path) => {
  if (value.length === bucketCount * hashBytes) return value
  throw badMessage(path, '2,048 bytes', value)
})

const messageReader = tagged('type', {
  fingerprint: object({ scope: name, hash }),
  digest: object({
    scope: name,
    range,
    answer,
    owners: summaries,
  }),
  buckets: object({ scope: name, hashes }),
  deltas: object({ scope: name, deltas: array(delta), push: boolean, more: optional(range) }),
}) as Reader<GossipMessage>

/** Measures Raft log entries, for the size limits of messages and batches. */
import type { Entry } from './state.js'

/**
 * Approximate encoded size of an entry's type, term and index, on the wire and in the log.
 * @advanced Use `RawNode` and `MemoryStorage`, which measure entries themselves. Use this to apply the same limits in your own
 *   storage or transport.
 */
export const ENTRY_OVERHEAD_BYTES = 16

/**
 * Bytes an entry takes in a message or in the log.
 * @advanced Use `RawNode` and `MemoryStorage`, which measure entries themselves. Use this to apply the same limits in your own
 *   storage or transport.
 */
export function entrySizeBytes(entry: Entry): number {
  return ENTRY_OVERHEAD_BYTES + entry.data.length
}

/**
 * Bytes these entries take in a message or in the log.
 * @advanced Use `RawNode` and `MemoryStorage`, which measure entries themselves. Use this to apply the same limits in your own
 *   storage or transport.
 */
export function entriesSizeBytes(entries: readonly Entry[]): number {
  return payloadSizeBytes(entries) + entries.length * ENTRY_OVERHEAD_BYTES
}

/**
 * Total bytes of entry data, without overhead.
 * @advanced Use `RawNode` and `MemoryStorage`, which measure entries themselves. Use this to apply the same limits in your own
 *   storage or transport.
 */
export function payloadSizeBytes(entries: readonly Entry[]): number {
  let sizeBytes = 0
  // An indexed loop avoids allocating an iterator result per entry. This function runs several times for every entry.
  for (let at = 0; at < entries.length; at++) sizeBytes += entries[at]!.data.length
  return sizeBytes
}

/**
 * The longest prefix within `maxBytes`. Includes at least one entry, so that an oversized entry cannot block progress.
 * @advanced Use `MemoryStorage`, which applies this limit. Use this to implement `Storage` yourself.
 */
export function limitSize(entries: readonly Entry[], maxBytes: number): readonly Entry[] {
  let sizeBytes = 0
  for (let count = 0; count < entries.length; count++) {
    sizeBytes += entrySizeBytes(entries[count]!)
    if (sizeBytes > maxBytes && count > 0) return entries.slice(0, count)
  }
  return entries
}

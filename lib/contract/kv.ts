/** The public types of the key-value store. See docs/guides/kv.md. */
import type { SkeinError } from '../base/errors.js'
import type { Call } from './call.js'
import type { Version } from './objects.js'

export interface KeyEntry {
  readonly key: string
  readonly value: Uint8Array
  readonly version: Version
}

/** A key, or its absence, at one moment. */
export interface KeyReading {
  readonly value: Uint8Array | undefined
  /** The version of the whole store at that moment. Pass it to `watch` as `since`. */
  readonly version: Version
  /** The version of the key's last write. Pass it as `ifVersion`, or in a check. */
  readonly keyVersion: Version | 'absent'
  readonly expiresAt?: Date
}

export interface KeyList extends AsyncIterable<KeyEntry> {
  /** The version of the store when the list began, also if it is empty. Pass it to `watch` as `since`. */
  readonly version: Promise<Version>
}

/** Each write replaces the key's lifetime. Without these options the key stays until it is deleted. */
export interface KeyLifetime {
  /** The leader deletes the key this many milliseconds after the write. From 1 to a year. */
  readonly ttlMs?: number
  /** The key is deleted when this peer or client stops, dies, or loses contact with the leader for 10 s. See `KV.onLost`. */
  readonly ephemeral?: boolean
}

export type KeyCheck =
  | { readonly key: string; readonly version: Version | 'absent' }
  | { readonly key: string; readonly value: Uint8Array | string }

export type KeyWrite =
  | ({ readonly key: string; readonly value: Uint8Array | string } & KeyLifetime)
  | { readonly key: string; readonly delete: true }

/** `version` is the position in the stream, as in `Change`. */
export type KeyChange =
  | {
      readonly type: 'set'
      readonly key: string
      readonly value: Uint8Array
      readonly version: Version
      readonly keyVersion: Version
    }
  | { readonly type: 'removed'; readonly key: string; readonly version: Version }
  /** The reader is up to date. Comes at the start and every 10 s. */
  | { readonly type: 'mark'; readonly version: Version }
  /** Changes were missed. List the keys again, then keep reading. */
  | { readonly type: 'resync'; readonly version: Version }
  /** No manager has confirmed the stream for 15 s. Repeats until the stream continues, which loses nothing. */
  | { readonly type: 'stale'; readonly version: Version }

export interface KV {
  /** With `stale`, returns the contacted manager's local value, however old. @throws ERR_SKEIN_NO_QUORUM unless `stale` is set */
  get(
    key: string,
    o?: Call & { readonly stale?: boolean },
  ): Promise<{ readonly value: Uint8Array; readonly version: Version } | undefined>
  /** Like `get`, but also gives a version to watch from, whether or not the key exists. */
  read(key: string, o?: Call): Promise<KeyReading>
  /** @throws ERR_SKEIN_VERSION_CONFLICT when `ifVersion` does not hold */
  put(
    key: string,
    value: Uint8Array | string,
    o?: Call & KeyLifetime & { readonly ifVersion?: Version | 'absent' },
  ): Promise<Version>
  /** @throws ERR_SKEIN_VERSION_CONFLICT if `ifVersion` does not match, including when the key no longer exists */
  delete(key: string, o?: Call & { readonly ifVersion?: Version }): Promise<void>
  /**
   * Lists entries in key order. More than 1 MiB takes several reads, so the result is not a snapshot. Each value is at least as
   * new as the call. `deadlineMs` applies to each read.
   */
  list(prefix: string, o?: Call): KeyList
  /** Yields the changes of keys with this prefix, after `since` or from the first read. Ends on abort or stop. */
  watch(prefix: string, o?: { readonly since?: Version; readonly signal?: AbortSignal }): AsyncIterable<KeyChange>
  /**
   * Calls `listener` when this process has lost its ephemeral keys, after a pause or without a leader. A stop does not count.
   * @example peer.kv.onLost(() => peer.kv.put(`present/${peer.id}`, '', { ephemeral: true }))
   */
  onLost(listener: (reason: SkeinError<'ERR_SKEIN_LEASE_LOST'>) => unknown): Disposable
  /**
   * Applies all writes in order if all checks hold, and otherwise none. Resolves with the version of the written keys.
   * @throws ERR_SKEIN_VERSION_CONFLICT naming the first check that failed, ERR_SKEIN_TOO_LARGE
   */
  transaction(checks: readonly KeyCheck[], writes: readonly KeyWrite[], o?: Call): Promise<Version>
  /**
   * Adds `by` (default 1) to a counter, which is stored as decimal text, and resolves with the sum. An absent key counts as 0.
   * `ttlMs` applies only when the key is created.
   * @throws ERR_SKEIN_PRECONDITION if the value or the sum is not a safe integer
   */
  increment(key: string, by?: number, o?: Call & Pick<KeyLifetime, 'ttlMs'>): Promise<number>
}

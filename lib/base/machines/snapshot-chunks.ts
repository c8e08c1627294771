/** The types in which an app's replicated state machine returns its serialised state, as chunks of bytes. */

/** What a state machine's `snapshot` may return. */
export type SnapshotChunks = Iterable<Uint8Array> | AsyncIterable<Uint8Array>

/** Chunks, or a promise of them. To write `async snapshot()`, pass this to `StateMachine` as its last type argument. */
export type AnySnapshot = SnapshotChunks | PromiseLike<SnapshotChunks>

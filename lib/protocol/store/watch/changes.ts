/** The events that watchers receive. A command produces one change for each public object that it modified. */
import type { Read } from '../../../base/wire/decode.js'
import type { RowKind, RowKinds } from '../rows.js'

type ChangeOf<Kind extends string, Item> = (
  | { readonly type: 'set'; readonly kind: Kind; readonly version: number; readonly object: Item; readonly was: Item | undefined }
  | { readonly type: 'removed'; readonly kind: Kind; readonly version: number; readonly was: Item }
) & {
  /** The time of the command. Key-value records have no timestamp, so this is their only date. */
  readonly atMs?: number
}

/** `version` is the raft index of the command; several changes share it. */
export type RecordChange = { [Kind in WatchedRowKind]: ChangeOf<Kind, Read<RowKinds[Kind]['form']['unpack']>> }[WatchedRowKind]

/** The kinds of row that declare `isWatched`. */
export type WatchedRowKind = { [Kind in RowKind]: true extends RowKinds[Kind]['isWatched'] ? Kind : never }[RowKind]

export type StoreChange =
  /** Each change has a distinct `version` from which a reader can resume. See `watch.ts`. */
  | RecordChange
  /** A keep-alive: there are no further changes up to `version`. */
  | { readonly type: 'mark'; readonly version: number }
  /** The reader has missed changes and must list the objects again. */
  | { readonly type: 'resync'; readonly version: number }

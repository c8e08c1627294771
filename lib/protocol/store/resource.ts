/**
 * Helpers for declaring a resource, one type of object in the replicated store, such as services or secrets. A resource declares
 * its kinds of rows (how each is serialised, backed up and watched), the in-memory tables that hold them, and its read methods.
 */

import type { Read, Reader } from '../../base/wire/decode.js'
import type { EventFacts, EventKind } from '../../model/event.js'
import type { BackupRule } from './backup-rule.js'
import type { Form } from './forms.js'

/** `record` is undefined where there is no such row. */
export interface RowOf<Kind, Key, Item> {
  readonly kind: Kind
  readonly key: Key
  readonly record: Item | undefined
}

/** Adds an event to the command that is being applied. */
export type EmitEvent = (
  kind: EventKind,
  action: string,
  name: string,
  detail?: string,
  more?: Pick<EventFacts, 'shortage'>,
) => void

export interface KindOfRow<Key, Item, IsWatched = boolean> {
  /** Identifies the kind on disk, and orders the kinds in a snapshot. A new kind takes the next free number. */
  readonly code: number
  readonly key: Reader<Key>
  /** How a record is serialised in snapshots. */
  readonly form: Form<Item>
  /** `dropped`: the rows mean something only to the cluster that wrote them. */
  readonly backup: NoInfer<BackupRule<Key, Item>> | 'dropped'
  /** Watchers of the store receive each change. */
  readonly isWatched?: IsWatched
  /** Watchers receive each change as one of this other kind, which has the same records. */
  readonly watchedAs?: string
  /** The records are very many, so only their top level is frozen. */
  readonly isFlat?: true
  /**
   * A command's undo log keeps every write of such a row, instead of only the first, which saves hashing the keys. For kinds
   * where nothing needs exactly one change per row.
   */
  readonly keepsEveryWrite?: true
  /**
   * Derives events from a change. All replicas must derive the same events, so other rules or messages need a new feature level.
   */
  readonly events?: NoInfer<(was: Item | undefined, now: Item | undefined, emit: EmitEvent, level: number) => void>
}

export function kindOfRow<Key extends string | number, Item, const IsWatched extends boolean = false>(
  kind: KindOfRow<Key, Item, IsWatched>,
): KindOfRow<Key, Item, NoInfer<IsWatched>> {
  return kind
}

/** The events of a record that users create, change and remove by name. */
export function eventsOfNamed(kind: EventKind) {
  return (was: { readonly name: string } | undefined, now: typeof was, emit: EmitEvent): void => {
    if (now !== undefined) emit(kind, was === undefined ? 'created' : 'updated', now.name)
    else if (was !== undefined) emit(kind, 'removed', was.name)
  }
}

type Kinds = Readonly<Record<string, { readonly key: Reader<unknown>; readonly form: { readonly unpack: Reader<unknown> } }>>

/** The union of the rows of these kinds. */
export type RowsOf<Of extends Kinds> = {
  [Kind in keyof Of]: RowOf<Kind, Read<Of[Kind]['key']>, Read<Of[Kind]['form']['unpack']>>
}[keyof Of]

/** Holds the rows of one kind. `SortedTable` and `NamedTable` are such tables. */
export interface RowTable<Kind, Key, Item, Listed = RowOf<Kind, Key, Item>> {
  /** @param like A record with this key, which saves a table from parsing the key. */
  get(key: Key, like?: Item): Item | undefined
  /** Undefined deletes the row. */
  put(key: Key, record: Item | undefined): void
  /** The rows as of this call, in the same order on every replica. Later writes must not affect the iteration. */
  rows(kind: Kind): Iterable<Listed>
}

export interface ResourceDefinition<Of extends Kinds, Readers> {
  readonly kinds: Of
  /** Creates the empty tables of one store. The members of `view` become members of `StoreView`. */
  open(): {
    readonly tables: NoInfer<{
      readonly [Kind in keyof Of]: RowTable<Kind, Read<Of[Kind]['key']>, Read<Of[Kind]['form']['unpack']>, RowsOf<Of>>
    }>
    readonly view: Readers
  }
}

export function defineResource<Of extends Kinds, Readers extends object>(
  declared: ResourceDefinition<Of, Readers>,
): ResourceDefinition<Of, Readers> {
  return declared
}

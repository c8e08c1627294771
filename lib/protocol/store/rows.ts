/**
 * Combines the row kinds that all resources (nodes, services, tasks and so on) declare into the store's types and lookup tables.
 * All replicated state consists of rows, each with a kind, a key and a frozen record. Commands and snapshots work on rows.
 */

import { assert } from '../../base/assert.js'
import type { KindOfRow, RowsOf } from './resource.js'

import * as resources from './resources/all-rows.js'

type AnyResource = (typeof resources)[keyof typeof resources]
/** Turns a union into an intersection. */
type Merged<Union> = (Union extends unknown ? (each: Union) => void : never) extends (all: infer All) => void ? All : never

/** The declarations of all kinds of row, by name. */
export type RowKinds = Merged<AnyResource['kinds']>
/** What all resources offer to readers. */
export type TableReaders = Merged<ReturnType<AnyResource['open']>['view']>

export type StoreRow = RowsOf<RowKinds>
export type RowKind = StoreRow['kind']
export type RowRef = Pick<StoreRow, 'kind' | 'key'>

/** A declaration as generic code sees it. A row's record always matches its kind, but TypeScript cannot infer that from the union. */
export interface AnyRowKind
  extends Omit<KindOfRow<StoreRow['key'], unknown>, 'isWatched' | 'watchedAs' | 'isFlat' | 'keepsEveryWrite' | 'events'> {
  readonly kind: RowKind
  /** The kind under which watchers receive its changes. Undefined if the kind is not watched. */
  readonly watchedAs: string | undefined
  /** Only the top level of a record is frozen. */
  readonly isFlat: boolean
  /** A command's undo log keeps every write of such a row, instead of only the first. */
  readonly keepsEveryWrite: boolean
  readonly events: KindOfRow<StoreRow['key'], unknown>['events']
}

/** In the order of a snapshot. All entries have the same properties, which keeps reading them quick. */
export const kindsInOrder: readonly AnyRowKind[] = Object.values(resources)
  .flatMap(({ kinds }) => Object.entries(kinds) as [RowKind, KindOfRow<StoreRow['key'], unknown>][])
  .map(([kind, { code, key, form, backup, isWatched = false, watchedAs, isFlat = false, keepsEveryWrite = false, events }]) => ({
    kind,
    code,
    key,
    form,
    backup,
    watchedAs: isWatched ? kind : watchedAs,
    isFlat,
    keepsEveryWrite,
    events,
  }))
  .sort((a, b) => a.code - b.code)

export const rowKinds = Object.fromEntries(kindsInOrder.map((each) => [each.kind, each])) as Readonly<Record<RowKind, AnyRowKind>>

assert(
  kindsInOrder.every(({ code }, index) => code === index),
  'the codes of the kinds of row count up from 0',
)
assert(Object.keys(rowKinds).length === kindsInOrder.length, 'no two nouns declare the same kind of row')
const members = Object.values(resources).flatMap((each) => Object.keys(each.open().view))
assert(new Set(members).size === members.length, 'no two nouns offer the same member of a view')

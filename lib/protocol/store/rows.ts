/** All replicated state consists of rows. A row has a kind, a key and a frozen record. Apply and snapshots work on rows. */

import { assert } from '../../base/assert.js'
import type { KindOfRow, RowsOf } from './resource.js'

import * as resources from './resources/all-rows.js'

type AnyResource = (typeof resources)[keyof typeof resources]
type Merged<Union> = (Union extends unknown ? (each: Union) => void : never) extends (all: infer All) => void ? All : never

/** The declarations of all kinds of row, by name. */
export type Kinds = Merged<AnyResource['kinds']>
/** What all resources offer to readers. */
export type Readers = Merged<ReturnType<AnyResource['open']>['view']>

export type Row = RowsOf<Kinds>
export type RowKind = Row['kind']
export type RowRef = Pick<Row, 'kind' | 'key'>

/** A declaration as generic code sees it. A row's record always matches its kind, but TypeScript cannot infer that from the union. */
export interface AnyKind
  extends Omit<KindOfRow<Row['key'], unknown>, 'isWatched' | 'watchedAs' | 'isFlat' | 'keepsEveryWrite' | 'events'> {
  readonly kind: RowKind
  /** Undefined if the kind is not watched. */
  readonly watchedAs: string | undefined
  readonly isFlat: boolean
  readonly keepsEveryWrite: boolean
  readonly events: KindOfRow<Row['key'], unknown>['events']
}

/** In the order of a snapshot. All entries have the same properties, which keeps reading them quick. */
export const kindsInOrder: readonly AnyKind[] = Object.values(resources)
  .flatMap(({ kinds }) => Object.entries(kinds) as [RowKind, KindOfRow<Row['key'], unknown>][])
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

export const kinds = Object.fromEntries(kindsInOrder.map((each) => [each.kind, each])) as Readonly<Record<RowKind, AnyKind>>

assert(
  kindsInOrder.every(({ code }, index) => code === index),
  'the codes of the kinds of row count up from 0',
)
assert(Object.keys(kinds).length === kindsInOrder.length, 'no two nouns declare the same kind of row')
const members = Object.values(resources).flatMap((each) => Object.keys(each.open().view))
assert(new Set(members).size === members.length, 'no two nouns offer the same member of a view')

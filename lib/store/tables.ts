/** The tables of all nouns. Only apply and restore change them, through `write`. Pure. */

import { assert } from '../base/assert.js'
import type { Table } from './noun.js'
import * as nouns from './nouns/all-rows.js'
import { kinds, kindsInOrder, type Readers, type Row, type RowKind, type RowRef } from './rows.js'

interface Held {
  readonly table: Table<RowKind, Row['key'], unknown, Row>
  readonly freeze: (record: unknown) => void
  writes: number
}

export interface Tables extends Readers {}

// biome-ignore lint/suspicious/noUnsafeDeclarationMerging: the constructor adds the members of every noun's view
export class Tables {
  /** Raft index of the last applied entry. Apply and restore set it. */
  version = 0
  readonly #held: Readonly<Record<RowKind, Held>>

  constructor() {
    const held: [string, Held][] = []
    for (const { tables, view } of Object.values(nouns).map((each) => each.open())) {
      for (const name of Object.keys(view)) assert(!(name in this), `only one noun offers ${name}`)
      Object.defineProperties(this, Object.getOwnPropertyDescriptors(view))
      for (const [kind, table] of Object.entries(tables))
        held.push([kind, { table, freeze: kinds[kind as RowKind].isFlat ? Object.freeze : deepFreeze, writes: 0 }])
    }
    this.#held = Object.fromEntries(held) as Record<RowKind, Held>
  }

  read({ kind, key }: RowRef): Row {
    return { kind, key, record: this.#held[kind].table.get(key) } as Row
  }

  write({ kind, key, record }: Row): void {
    const held = this.#held[kind]
    held.freeze(record)
    held.table.put(key, record)
    held.writes++
  }

  /** Rises with every write of a row of this kind, also if the write is undone. */
  writesOf(kind: RowKind): number {
    return this.#held[kind].writes
  }

  /** All rows as of this call, in a fixed order. Later changes do not affect the iteration. */
  rows(): Generator<Row> {
    return joined(kindsInOrder.map(({ kind }) => this.#held[kind].table.rows(kind)))
  }
}

function* joined(parts: readonly Iterable<Row>[]): Generator<Row> {
  for (const part of parts) yield* part
}

function deepFreeze(value: unknown): void {
  // Typed arrays cannot be frozen. Readers must not modify them.
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value) || Object.isFrozen(value)) return
  Object.freeze(value)
  for (const key in value) deepFreeze((value as Readonly<Record<string, unknown>>)[key])
}

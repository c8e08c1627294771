/**
 * A manager's in-memory copy of the cluster state. It combines the tables of all resources (nodes, services, tasks and so on),
 * and exposes their query methods on one object. Only applying a command and restoring change it, through `write`. Pure.
 */

import { weigh, weighedKinds } from './footprint.js'
import type { RowTable } from './resource.js'
import * as resources from './resources/all-rows.js'
import { kindsInOrder, type RowKind, type RowRef, rowKinds, type StoreRow, type TableReaders } from './rows.js'

interface TableEntry {
  readonly table: RowTable<RowKind, StoreRow['key'], unknown, StoreRow>
  /** The records are very many, so only their top level is frozen. */
  readonly isFlat: boolean
  readonly isWeighed: boolean
  writes: number
}

const bulkResources = [resources.keys, resources.queues]
/** The kinds that hold most of a large state. No invariant involves them, and a follower reads them only for its callers. */
export const bulkKinds: ReadonlySet<string> = new Set(bulkResources.flatMap(({ kinds }) => Object.keys(kinds)))

/** A getter has the same position in all tables. */
const getterNames: string[] = []

export interface Tables extends TableReaders {}

// biome-ignore lint/suspicious/noUnsafeDeclarationMerging: the constructor adds the members of every resource's view
export class Tables {
  /** Raft index of the last applied entry. Apply and restore set it. */
  version = 0
  weighedBytes = 0
  #entries = {} as Readonly<Record<RowKind, TableEntry>>
  readonly #getters: (() => unknown)[] = []

  constructor() {
    this.#open(Object.values(resources))
  }

  /** Empties the tables of `bulkKinds` at once. Nobody is notified. */
  dropBulk(): void {
    this.#open(bulkResources)
  }

  #open(all: readonly (typeof resources)[keyof typeof resources][]): void {
    const entries: [string, TableEntry][] = []
    for (const { tables, view } of all.map((each) => each.open())) {
      for (const [name, member] of Object.entries(Object.getOwnPropertyDescriptors(view))) this.#addViewMember(name, member)
      for (const [kind, table] of Object.entries(tables))
        entries.push([
          kind,
          { table, isFlat: rowKinds[kind as RowKind].isFlat, isWeighed: weighedKinds.has(kind as RowKind), writes: 0 },
        ])
    }
    this.#entries = Object.fromEntries([...Object.entries(this.#entries), ...entries]) as Record<RowKind, TableEntry>
  }

  read({ kind, key, record }: RowRef & { readonly record?: unknown }): StoreRow {
    return { kind, key, record: this.#entries[kind].table.get(key, record as never) } as StoreRow
  }

  write({ kind, key, record }: StoreRow): void {
    const entry = this.#entries[kind]
    if (entry.isFlat) Object.freeze(record)
    else deepFreeze(record)
    if (entry.isWeighed) this.weighedBytes += weigh(record) - weigh(entry.table.get(key))
    entry.table.put(key, record)
    entry.writes++
  }

  /** Rises with every write of a row of this kind, also if the write is undone. */
  writesOf(kind: RowKind): number {
    return this.#entries[kind].writes
  }

  /** All rows as of this call, in a fixed order. Later changes do not affect the iteration. */
  rows(): Generator<StoreRow> {
    return joined(kindsInOrder.map(({ kind }) => this.#entries[kind].table.rows(kind)))
  }

  #addViewMember(name: string, member: { readonly get?: () => unknown; readonly value?: unknown }): void {
    if (member.get === undefined) {
      Object.defineProperty(this, name, member)
      return
    }
    // Getters go through the prototype. V8 keeps an object with getters of its own as a dictionary, which slows every read.
    const at = getterNames.includes(name) ? getterNames.indexOf(name) : getterNames.push(name) - 1
    this.#getters[at] = member.get
    if (name in this) return
    Object.defineProperty(Tables.prototype, name, {
      get(this: Tables) {
        return this.#getters[at]?.()
      },
    })
  }
}

function* joined(parts: readonly Iterable<StoreRow>[]): Generator<StoreRow> {
  for (const part of parts) yield* part
}

function deepFreeze(value: unknown): void {
  // Typed arrays cannot be frozen. Readers must not modify them.
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value) || Object.isFrozen(value)) return
  Object.freeze(value)
  for (const key in value) deepFreeze((value as Readonly<Record<string, unknown>>)[key])
}

/**
 * The transaction in which one Raft command changes the replicated tables. Writes take effect at once. The draft keeps each row's
 * previous value, to roll back if the command is rejected and to report one change per object to watchers.
 */

import type { CommandHead } from '../../model/command.js'
import { rowKinds, type StoreRow } from './rows.js'
import type { Tables } from './tables.js'
import type { RecordChange } from './watch/changes.js'

export class StoreDraft {
  readonly tables: Tables
  /** Raft index of the command. */
  readonly version: number
  /** Raft term of the command. */
  readonly term: number
  /** The leader's time for the command, which never goes back. */
  readonly atMs: number
  /** The leader's wall clock if the command carries it, otherwise `atMs`. */
  readonly wallMs: number
  /** See `CommandHead.by`. */
  readonly by: string
  /** A number for the caller. It is kept with the outcome, so a retry gets it too. */
  result: number | undefined
  /** Previous values of the rows, in the order of their first write. */
  readonly #was: StoreRow[] = []
  /** The callbacks of `onUndo`, each with the number of rows that were written before it. */
  #undoers: [rows: number, undo: () => void][] | undefined
  readonly #touched = new Map<StoreRow['kind'], Set<StoreRow['key']>>()

  constructor(
    tables: Tables,
    version: number,
    { atMs, wallMs = atMs, by }: Pick<CommandHead, 'atMs' | 'wallMs' | 'by'>,
    term = 0,
  ) {
    this.tables = tables
    this.version = version
    this.term = term
    this.atMs = atMs
    this.wallMs = wallMs
    this.by = by
  }

  /** The written rows as they were before the command. */
  get previous(): readonly StoreRow[] {
    return this.#was
  }

  write(row: StoreRow): void {
    if (this.#mustKeep(row)) this.#was.push(this.tables.read(row))
    this.tables.write(row)
  }

  /** Runs `action` on a draft of its own. If it throws, only its writes are rolled back. It must not use `onUndo`. */
  part(action: (draft: StoreDraft) => void): void {
    const part = new StoreDraft(this.tables, this.version, this, this.term)
    try {
      action(part)
    } catch (error) {
      part.undo()
      throw error
    }
    for (const was of part.#was) if (this.#mustKeep(was)) this.#was.push(was)
  }

  /** For a change of very many rows that bypasses `write`. Such a change reaches no watcher and makes no event. */
  onUndo(undo: () => void): void {
    this.#undoers ??= []
    this.#undoers.push([this.#was.length, undo])
  }

  /** Rolls back in reverse order, so that a name which moved between records returns to its first owner. */
  undo(): void {
    for (const [rows, undo] of this.#undoers?.splice(0).reverse() ?? []) {
      this.#undoFrom(rows)
      undo()
    }
    this.#undoFrom(0)
    this.#touched.clear()
  }

  #undoFrom(rows: number): void {
    for (const was of this.#was.splice(rows).reverse()) this.tables.write(was)
  }

  /** Whether to save the row's previous value, which is normally so only at its first write. Also marks the row as written. */
  #mustKeep({ kind, key }: StoreRow): boolean {
    if (rowKinds[kind].keepsEveryWrite) return true
    const keys = this.#touched.get(kind) ?? new Set()
    if (keys.has(key)) return false
    this.#touched.set(kind, keys.add(key))
    return true
  }

  /** The changes for watchers, in the order of first write. A row that ends up unchanged is left out. */
  changes(): readonly RecordChange[] {
    const changes: RecordChange[] = []
    for (const was of this.#was) {
      const { watchedAs } = rowKinds[was.kind]
      if (watchedAs === undefined) continue
      const change = changeOf(watchedAs, was, this.tables.read(was), this.version, this.atMs)
      if (change !== undefined) changes.push(change)
    }
    return changes
  }
}

function changeOf(
  kind: string,
  { record: was }: StoreRow,
  { record: object }: StoreRow,
  version: number,
  atMs: number,
): RecordChange | undefined {
  if (was === object) return undefined
  // Both records have this kind, but TypeScript cannot infer that from the union.
  if (object !== undefined) return { type: 'set', kind, version, atMs, object, was } as RecordChange
  return { type: 'removed', kind, version, atMs, was } as RecordChange
}

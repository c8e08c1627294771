import { EventEmitter, once } from 'node:events'
import { isDeepStrictEqual } from 'node:util'
import type { DashboardRows, TablePatch } from './protocol.js'

type Table = ReadonlyMap<string, DashboardRows[keyof DashboardRows]>

/**
 * The dashboard server's current rows, which it streams to browsers as patches. A slow browser skips intermediate states, so
 * nothing queues up for it.
 */
export class DashboardTables {
  readonly #tables = new Map<keyof DashboardRows, Table>()
  readonly #changes = new EventEmitter().setMaxListeners(0)

  /** An unchanged row keeps its identity, so that each reader compares only references. */
  replace<Name extends keyof DashboardRows>(name: Name, rows: readonly DashboardRows[Name][]): void {
    const before = this.#tables.get(name)
    const table = new Map<string, DashboardRows[keyof DashboardRows]>()
    for (const row of rows) {
      const old = before?.get(row.id)
      table.set(row.id, old !== undefined && isDeepStrictEqual(old, row) ? old : row)
    }
    this.#tables.set(name, table)
    this.#changes.emit('change')
  }

  /** Yields every table, then the differences since the previous read. @throws an AbortError when `signal` aborts */
  async *patches(signal: AbortSignal): AsyncGenerator<TablePatch> {
    const sent = new Map<keyof DashboardRows, Table>()
    for (;;) {
      const changed = [...this.#tables].filter(([name, rows]) => sent.get(name) !== rows)
      if (changed.length === 0) await once(this.#changes, 'change', { signal })
      for (const [table, rows] of changed) {
        const before = sent.get(table)
        sent.set(table, rows)
        const set = [...rows.values()].filter((row) => before?.get(row.id) !== row)
        const removed = [...(before?.keys() ?? [])].filter((id) => !rows.has(id))
        if (before === undefined || set.length + removed.length > 0) yield { table, set, removed }
      }
    }
  }
}

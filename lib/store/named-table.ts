import { SortedTable } from './sorted-table.js'

/** Records sorted by id, with an index on their unique names. Pure. */
export class NamedTable<T> {
  readonly #items = new SortedTable<T>()
  readonly #idByName = new Map<string, string>()
  readonly #nameOf: (item: T) => string

  constructor(nameOf: (item: T) => string) {
    this.#nameOf = nameOf
  }

  get size(): number {
    return this.#items.size
  }

  get(id: string): T | undefined {
    return this.#items.get(id)
  }

  byName(name: string): T | undefined {
    const id = this.#idByName.get(name)
    return id === undefined ? undefined : this.#items.get(id)
  }

  values(): Iterable<T> {
    return this.#items.values()
  }

  rows<Kind>(kind: Kind) {
    return this.#items.rows(kind)
  }

  /** Undefined deletes the record. */
  put(id: string, item: T | undefined): void {
    this.#forgetName(id)
    if (item !== undefined) this.#idByName.set(this.#nameOf(item), id)
    this.#items.put(id, item)
  }

  #forgetName(id: string): void {
    const was = this.#items.get(id)
    if (was === undefined) return
    const name = this.#nameOf(was)
    // A command may write its rows in any order, so another record may already have taken this name.
    if (this.#idByName.get(name) === id) this.#idByName.delete(name)
  }
}

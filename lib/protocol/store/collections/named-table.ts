import { defaultNamespace, type InNamespace, namespaceOf } from '../../../model/tenants/namespace.js'
import { SortedTable } from './sorted-table.js'

/** The records of one namespace. */
interface NamespaceIndex<T> {
  readonly items: SortedTable<T>
  readonly idByName: Map<string, string>
}

/** Records sorted by id, with an index on their names, which are unique within a namespace. Pure. */
export class NamedTable<T extends object> {
  readonly #items = new SortedTable<T>()
  readonly #parts = new Map<string, NamespaceIndex<T>>()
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

  byName(name: string, namespace = defaultNamespace): T | undefined {
    const id = this.#parts.get(namespace)?.idByName.get(name)
    return id === undefined ? undefined : this.#items.get(id)
  }

  /** The records of all namespaces. */
  values(): Iterable<T> {
    return this.#items.values()
  }

  valuesIn(namespace: string): Iterable<T> {
    return this.#parts.get(namespace)?.items.values() ?? []
  }

  sizeIn(namespace: string): number {
    return this.#parts.get(namespace)?.items.size ?? 0
  }

  rows<Kind>(kind: Kind) {
    return this.#items.rows(kind)
  }

  /** Undefined deletes the record. */
  put(id: string, item: T | undefined): void {
    const was = this.#items.get(id)
    if (was !== undefined) this.#removeFromIndex(id, was, item)
    if (item !== undefined) this.#addToIndex(id, item)
    this.#items.put(id, item)
  }

  #addToIndex(id: string, item: T): void {
    const namespace = namespaceOf(item as InNamespace)
    const part = this.#parts.get(namespace) ?? { items: new SortedTable<T>(), idByName: new Map<string, string>() }
    part.idByName.set(this.#nameOf(item), id)
    part.items.put(id, item)
    this.#parts.set(namespace, part)
  }

  /** A record never changes its namespace. */
  #removeFromIndex(id: string, was: T, next: T | undefined): void {
    const [namespace, name] = [namespaceOf(was as InNamespace), this.#nameOf(was)]
    const { items, idByName } = this.#parts.get(namespace) as NamespaceIndex<T>
    // A command may write its rows in any order, so another record may already have taken this name.
    if (idByName.get(name) === id) idByName.delete(name)
    if (next !== undefined) return
    items.put(id, undefined)
    if (items.size === 0) this.#parts.delete(namespace)
  }
}

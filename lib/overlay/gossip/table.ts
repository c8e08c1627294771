/**
 * The typed API for reading, writing and watching one table that is replicated by gossip. The rows of a node that has failed or
 * left are hidden.
 */
import { isSkeinError } from '../../base/errors.js'
import { decode, encode } from '../../base/wire/codec.js'
import type { Reader } from '../../base/wire/decode.js'
import { read } from '../../base/wire/decode.js'
import type { GossipScope } from './gossip-scope.js'
import type { RowChange } from './keyspace.js'
import { rowMaxBytes } from './messages.js'

export interface TableRow<T> {
  /** Node id of the only writer. */
  readonly owner: string
  readonly key: string
  readonly value: T
}

/** A row's last reported value and its current value. Intermediate changes are merged. */
export interface TableChange<T> {
  readonly owner: string
  readonly key: string
  readonly prev: T | undefined
  readonly next: T | undefined
}

export interface TableDeps {
  /** The scope that stores the rows: a set of tables that is replicated among the nodes that have joined it. */
  readonly space: GossipScope
  nowMs(): number
  /** Called after a local write, to notify peers and watchers. */
  written(): void
  /** Called once for each value that fails to decode. */
  unread(): void
}

/**
 * The changes queued for one watcher. They are merged per row, so a slow watcher skips intermediate values but always gets the
 * latest.
 */
class PendingChanges {
  readonly #changes = new Map<string, RowChange>()
  #woken: PromiseWithResolvers<void> = Promise.withResolvers<void>()

  add(change: RowChange): void {
    const name = `${change.owner}\0${change.key}`
    const before = this.#changes.get(name)
    const merged = before === undefined ? change : { ...change, prev: before.prev }
    if (isSame(merged.prev, merged.next)) this.#changes.delete(name)
    else this.#changes.set(name, merged)
    this.wake()
  }

  take(): readonly RowChange[] {
    const changes = [...this.#changes.values()]
    this.#changes.clear()
    return changes
  }

  wake(): void {
    this.#woken.resolve()
  }

  async wait(): Promise<void> {
    await this.#woken.promise
    this.#woken = Promise.withResolvers<void>()
  }
}

/** A named table of one scope. A node reads the rows of all owners and writes only its own. */
export class GossipTable<T> {
  readonly name: string
  readonly #deps: TableDeps
  readonly #reader: Reader<T>
  readonly #pending = new Set<PendingChanges>()
  readonly #observers = new Set<(changed: Pick<RowChange, 'owner' | 'key'>) => void>()
  /** Cache of decoded values. Encoded values are immutable. */
  readonly #known = new WeakMap<Uint8Array, T>()
  /** Values that are malformed or from another version. Their rows are not shown. */
  readonly #unreadable = new WeakSet<Uint8Array>()

  /** Made by `Gossip.table`. */
  constructor(name: string, deps: TableDeps, reader: Reader<T>) {
    this.name = name
    this.#deps = deps
    this.#reader = reader
  }

  /** Writes a row that this node owns. Writing an unchanged value does nothing. */
  set(key: string, value: T): void {
    this.#deps.space.write(this.name, key, encode(value))
    this.#deps.written()
  }

  /** Removes a row that this node owns. */
  delete(key: string): void {
    this.#deps.space.remove(this.name, key, this.#deps.nowMs())
    this.#deps.written()
  }

  get(owner: string, key: string): T | undefined {
    return this.#read(this.#deps.space.get(owner, this.name, key))
  }

  /** Rows as they are now, of owners that are not hidden. */
  *rows(): Generator<TableRow<T>, void> {
    for (const { owner, key, value } of this.#deps.space.rows(this.name)) {
      const known = this.#read(value)
      if (known !== undefined) yield { owner, key, value: known }
    }
  }

  /**
   * Yields batches of changes until the signal aborts. Changes to a row are merged while the consumer is busy, so each holds the
   * value last yielded and the current value.
   */
  async *watch(signal: AbortSignal): AsyncGenerator<readonly TableChange<T>[], void> {
    const pending = new PendingChanges()
    const onAbort = (): void => pending.wake()
    this.#pending.add(pending)
    signal.addEventListener('abort', onAbort, { once: true })
    try {
      while (!signal.aborted) {
        const changes = pending.take().flatMap((change) => this.#decodeChange(change))
        if (changes.length > 0) yield changes
        else await pending.wait()
      }
    } finally {
      signal.removeEventListener('abort', onAbort)
      this.#pending.delete(pending)
    }
  }

  /** Calls back synchronously whenever a row may have changed. Returns a function that unsubscribes. */
  observe(changed: (row: Pick<RowChange, 'owner' | 'key'>) => void): () => void {
    this.#observers.add(changed)
    return () => this.#observers.delete(changed)
  }

  /** Called by `Gossip` when a row of this table changes. */
  changed(change: RowChange): void {
    for (const pending of this.#pending) pending.add(change)
    for (const observer of this.#observers) observer(change)
  }

  #decodeChange({ owner, key, prev, next }: RowChange): TableChange<T>[] {
    const change = { owner, key, prev: this.#read(prev), next: this.#read(next) }
    return change.prev === undefined && change.next === undefined ? [] : [change]
  }

  #read(value: Uint8Array | undefined): T | undefined {
    if (value === undefined) return undefined
    const known = this.#known.get(value)
    if (known !== undefined) return known
    if (this.#unreadable.has(value)) return undefined
    try {
      const row = read(this.#reader, decode(value, rowMaxBytes), this.name)
      this.#known.set(value, row)
      return row
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_BAD_MESSAGE')) throw error
      this.#unreadable.add(value)
      this.#deps.unread()
      return undefined
    }
  }
}

function isSame(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  return Buffer.compare(a, b) === 0
}

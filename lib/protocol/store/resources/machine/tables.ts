/**
 * Each manager's in-memory tables for an app's replicated state machines. A machine is stored as a record, a checkpoint (a
 * snapshot of its state) split into pieces, and a tail (the commands since the checkpoint) grouped into pages.
 */
import { type Checkpoint, type MachineCommand, type MachineRecord, storedBytes } from '../../../../model/apps/machine.js'
import { NamedTable } from '../../collections/named-table.js'
import { NamespaceCounter, type NamespaceCounts } from '../../collections/namespace-counter.js'
import type { RowTable } from '../../resource.js'

/** One or more consecutive commands in one row, so that a checkpoint can drop a long tail in few writes. */
export type CommandPage = readonly MachineCommand[]

export type MachineRow =
  /** Key: the name. */
  | { readonly kind: 'machine'; readonly key: string; readonly record: MachineRecord | undefined }
  /** Key: `pieceKey`. */
  | { readonly kind: 'piece'; readonly key: string; readonly record: Uint8Array | undefined }
  /** Key: `pageKey`. */
  | { readonly kind: 'page'; readonly key: string; readonly record: CommandPage | undefined }

export type MachineView = Omit<MachineTables, 'tables'>

export function pieceKey(name: string, checkpoint: string, number: number): string {
  return `${name}/${checkpoint}/${number}`
}

export function pageKey(name: string, number: number): string {
  return `${name}/${number}`
}

export class MachineTables {
  readonly #machines = new NamedTable<MachineRecord>(({ name }) => name)
  readonly #counts = new NamespaceCounter()
  readonly #sizes = new NamespaceCounter()
  readonly #observers = new Set<(name: string) => void>()
  readonly #pieces = new Map<string, Uint8Array>()
  readonly #pages = new Map<string, CommandPage>()

  /** Only `machine` lists rows for a snapshot, so that each machine is followed by its own pieces and pages. */
  readonly tables = {
    machine: {
      get: (name: string) => this.#machines.get(name),
      put: (name: string, machine: MachineRecord | undefined) => this.#write(name, machine),
      rows: () => [...this.rows()],
    },
    piece: unlisted(this.#pieces),
    page: unlisted(this.#pages),
  }

  count(kind: MachineRow['kind']): number {
    return this.#tableOf(kind).size
  }
  get(name: string): MachineRecord | undefined {
    return this.#machines.get(name)
  }
  all(): Iterable<MachineRecord> {
    return this.#machines.values()
  }
  allIn(namespace: string): Iterable<MachineRecord> {
    return this.#machines.valuesIn(namespace)
  }
  get counts(): NamespaceCounts {
    return this.#counts
  }
  /** The bytes stored for each namespace's machines. */
  get sizes(): NamespaceCounts {
    return this.#sizes
  }
  /** Reports each write of a record while its command is still being applied. Returns a function that ends the reports. */
  observe(observer: (name: string) => void): () => void {
    this.#observers.add(observer)
    return () => this.#observers.delete(observer)
  }
  page(name: string, number: number): CommandPage {
    return this.#pages.get(pageKey(name, number)) ?? []
  }
  pieces(name: string, { id, pieces }: Checkpoint): readonly Uint8Array[] {
    return Array.from({ length: pieces }, (_, number) => this.#pieces.get(pieceKey(name, id, number)) as Uint8Array)
  }

  /** The commands of the tail after a log index, in order. Valid until the tables change. */
  *commandsAfter({ name, firstPage, endPage }: MachineRecord, index: number): Generator<MachineCommand> {
    let [low, high] = [firstPage, endPage]
    while (low < high) {
      const middle = Math.floor((low + high) / 2)
      if ((this.page(name, middle).at(-1)?.index ?? 0) > index) high = middle
      else low = middle + 1
    }
    for (let number = low; number < endPage; number++)
      for (const command of this.page(name, number)) if (command.index > index) yield command
  }

  /** Each record, followed by the rows that it refers to. */
  *rows(): Generator<MachineRow> {
    for (const record of this.all()) {
      const { name, checkpoint, pending, firstPage, endPage } = record
      yield { kind: 'machine', key: name, record }
      for (const { id, pieces } of [checkpoint, pending].filter((each) => each !== undefined))
        for (let number = 0; number < pieces; number++) yield this.#row('piece', pieceKey(name, id, number))
      for (let number = firstPage; number < endPage; number++) yield this.#row('page', pageKey(name, number))
    }
  }

  #write(name: string, machine: MachineRecord | undefined): void {
    const was = this.#machines.get(name)
    const namespace = (machine ?? was)?.namespace
    this.#counts.add(namespace, Number(machine !== undefined) - Number(was !== undefined))
    this.#sizes.add(namespace, (machine ? storedBytes(machine) : 0) - (was ? storedBytes(was) : 0))
    this.#machines.put(name, machine)
    for (const observer of this.#observers) observer(name)
  }

  #row(kind: MachineRow['kind'], key: string): MachineRow {
    return { kind, key, record: this.#tableOf(kind).get(key) } as MachineRow
  }

  #tableOf(kind: MachineRow['kind']) {
    return kind === 'machine' ? this.#machines : kind === 'piece' ? this.#pieces : this.#pages
  }
}

function unlisted<Item>(items: Map<string, Item>): RowTable<unknown, string, Item, never> {
  return {
    get: (key) => items.get(key),
    put: (key, item) => (item === undefined ? items.delete(key) : items.set(key, item)),
    rows: () => [],
  }
}

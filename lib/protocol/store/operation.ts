/**
 * Helpers for declaring an operation, one change to the replicated tables within a Raft log entry. A declaration gives its fields
 * (as readers, which validate decoded values), the feature level that all managers must support, and the function that applies it
 * on every manager. That function writes to a draft, the transaction of its command.
 */
import { object, type Read, type Reader, tagged } from '../../base/wire/decode.js'
import type { StoreDraft } from './draft.js'

export type ReaderShape = Readonly<Record<string, Reader<unknown>>>

/** The value that a shape of readers decodes. */
export type FieldsOf<S extends ReaderShape> = Read<ReturnType<typeof object<S>>>

/** A required feature level. `what` names the feature in the error if the cluster's level is lower. */
export interface LevelRequirement {
  readonly what: string
  readonly level: number
}

export interface OperationTraits {
  /**
   * The first feature level at which every manager knows the operation. A new operation must have one: add a capability, and write
   * `levelFor('name')`. Delete it once that level is the minimum.
   */
  readonly level?: number
  /** The operation is frequent and makes no event, so its commands do not name the requester. */
  readonly isAnonymous?: true
  /** `apply` reads `draft.wallMs`, so the command carries the leader's wall clock. */
  readonly readsWallClock?: true
}

export interface StoreOperation<Fields> extends OperationTraits {
  readonly read: Reader<Fields>
  /** Deterministic. A `SkeinError` refuses the whole command. Entries of older logs must apply as they did. */
  readonly apply: (draft: StoreDraft, op: Fields) => void
  /** The level of fields that came later than the operation. */
  readonly needs: ((op: Fields) => LevelRequirement | undefined) | undefined
}

/** The readers in `fields` give the operation both its codec and its type. */
export function operation<S extends ReaderShape>(
  { fields, ...traits }: OperationTraits & { readonly fields: S },
  apply: NoInfer<StoreOperation<FieldsOf<S>>['apply']>,
  needs?: NoInfer<StoreOperation<FieldsOf<S>>['needs']>,
): StoreOperation<FieldsOf<S>> {
  return { ...traits, read: object(fields), apply, needs }
}

type Operations = Readonly<Record<string, { readonly read: Reader<object> }>>

/** The union of the operations of a table, each with its name in `op`. */
export type OpsOf<Table extends Operations> = {
  [Name in keyof Table]: { readonly op: Name } & Read<Table[Name]['read']>
}[keyof Table]

/** Reads any one of a table's operations. */
export function readerOf<Table extends Operations>(table: Table): Reader<OpsOf<Table>> {
  const readers = Object.fromEntries(Object.entries(table).map(([name, { read }]) => [name, read]))
  return tagged('op', readers) as Reader<OpsOf<Table>>
}

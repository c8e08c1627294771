/**
 * Types and helpers for the `spec-fields` table. The table has one row for each field of a service spec, with its schema,
 * default, effect on running tasks, and the feature level that introduced it. The types make a missing row a compile error.
 */

import { isFirstLevel } from '../capabilities.js'
import type { TenantRule } from '../tenants/tenant.js'
import { object, optional, type Schema } from '../validate.js'

/** What a new value does to a service's tasks. A field that holds objects has the strongest value of their fields. */
export type TaskChange =
  /** A rollout replaces the tasks. */
  | 'replace'
  /** A new spec version begins. Tasks keep running if they still fit the placement. */
  | 'version'
  /** Tasks are replaced if the ports that they themselves listen on change. See `TaskPort`. */
  | 'ports'
  | 'keep'

export interface FieldMetadata {
  /**
   * The first feature level at which managers store the field and workers obey it. For a new field, add a row to
   * `model/capabilities`, and write `levelFor('name')`. `releaseLevel` would raise the field's level with each release.
   */
  readonly level: number
  readonly change: TaskChange
  /** The rows of the object, or of the objects in the list, that the field holds. */
  readonly fields?: Readonly<Record<string, FieldMetadata>>
}

export interface SpecField extends FieldMetadata {
  /** With `fields`, the default is an object of those fields, and a function receives that object's schema to wrap it. */
  readonly schema?: Schema | ((ofFields: Schema) => Schema)
  readonly isRequired?: true
  /** Whether a namespace other than `default` may set the field. Left out: no. See `tenant`. */
  readonly tenant?: TenantRule
  /** Left out if it depends on other fields. See `withDefaults` for who applies it. */
  readonly default?: unknown
  readonly fields?: SpecFields
}

export type SpecFields = Readonly<Record<string, SpecField>>

/** The objects that a value may be or list. Text, numbers, maps and `unknown` have no fields of their own. */
export type NestedObjects<Value> = Value extends readonly (infer Item)[]
  ? NestedObjects<Item>
  : Value extends string | number | boolean | undefined
    ? never
    : string extends keyof Value
      ? never
      : Extract<Value, object>

export type FieldNames<Union> = Union extends unknown ? keyof Union : never
export type ValueOf<Union, Name> = Union extends unknown ? (Name extends keyof Union ? Union[Name] : undefined) : never

type RowFor<Value> = SpecField & { readonly default?: Value } & (undefined extends Value
    ? unknown
    : { readonly isRequired: true }) &
  ([NestedObjects<Value>] extends [never]
    ? { readonly schema: Schema }
    : { readonly fields: SpecFieldTable<NestedObjects<Value>> })

/** One row for each field of the type, at any depth. A field without a row does not compile. */
export type SpecFieldTable<Union> = { readonly [Name in FieldNames<Union>]: RowFor<ValueOf<Union, Name>> }

/** Like `SpecFieldTable`, for fields that no user writes. */
export type MetadataTable<Union> = {
  readonly [Name in FieldNames<Union>]: FieldMetadata &
    ([NestedObjects<ValueOf<Union, Name>>] extends [never]
      ? unknown
      : { readonly fields: MetadataTable<NestedObjects<ValueOf<Union, Name>>> })
}

/** The schema of an object with these fields. It checks them in the table's order. */
export function schemaOf(fields: SpecFields): Schema {
  const entries = Object.entries(fields).map(([name, { schema, isRequired, fields: inner = {} }]) => {
    const own = typeof schema === 'object' ? schema : (schema?.(schemaOf(inner)) ?? schemaOf(inner))
    return [name, isRequired ? own : optional(own)] as const
  })
  return object(Object.fromEntries(entries))
}

type OfLevelOne<Rows> = { [Name in keyof Rows]: Rows[Name] extends { readonly level: 1 } ? Name : never }[keyof Rows]

type Defaulted<Rows, Input> = Omit<Input, OfLevelOne<Rows>> & {
  readonly [Name in OfLevelOne<Rows>]: Rows[Name] extends { readonly default: unknown }
    ? NonNullable<Input[Name & keyof Input]>
    : Input[Name & keyof Input]
}

/**
 * Gives every field of level 1 its default, or `undefined`. A later field stays absent where it is unused, and its reader applies
 * the default. Otherwise an upgrade would change every task, and raise the level that the task needs.
 */
export function withDefaults<Rows extends SpecFields, Input extends object>(rows: Rows, input: Input): Defaulted<Rows, Input> {
  const filled = { ...input } as Record<string, unknown>
  for (const [name, row] of Object.entries(rows))
    if (isFirstLevel(row.level) && filled[name] === undefined) filled[name] = row.default
  return filled as Defaulted<Rows, Input>
}

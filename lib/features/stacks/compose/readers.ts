/** Builds readers of nested values from readers of simple ones, so that a section of a stack file is declared as a table. */

import { pathTo } from '../../../model/validate.js'
import type { Diagnostics } from './diagnostics.js'
import { readChoice, readMap, readPairs, reportUnexpected, type YamlField } from './fields.js'
import { type IgnoredKeys, knownNowhere } from './keys.js'
import { entryOf, isNothing } from './source/source.js'

/** Returns undefined after recording a problem, or if the value requests nothing. */
export type FieldReader<Value> = (field: YamlField, diagnostics: Diagnostics) => Value | undefined

type Table = Readonly<Record<string, FieldReader<unknown>>>

/** The result of reading a map with a table of readers. */
export type FieldValues<Keys extends Table> = { readonly [Key in keyof Keys]?: NonNullable<ReturnType<Keys[Key]>> }

/** Reads a map. A key without a value counts as absent. Keys in `known` are reported, and other keys are errors. */
export function mapOf<Keys extends Table>(table: Keys, known: IgnoredKeys = knownNowhere) {
  return (field: YamlField, diagnostics: Diagnostics): FieldValues<Keys> => {
    const values: Record<string, unknown> = {}
    const readers = Object.entries(table).map(([key, read]) => [
      key,
      (child: YamlField) => {
        if (!isNothing(child.source)) values[key] = read(child, diagnostics)
      },
    ])
    readMap(field, Object.fromEntries(readers), known, diagnostics)
    return omitUndefined(values) as FieldValues<Keys>
  }
}

/** Reads a map whose keys the user chooses. */
export function recordOf<Value>(read: FieldReader<Value>): FieldReader<Readonly<Record<string, Value>>> {
  return (field, diagnostics) => {
    if (field.source.kind !== 'map') return reportUnexpected(field, 'a map', diagnostics)
    const entries = field.source.entries.flatMap(({ key, line, value: source }) => {
      const value = read({ path: pathTo(field.path, key), line, source }, diagnostics)
      return value === undefined ? [] : [[key, value] as const]
    })
    return Object.fromEntries(entries)
  }
}

export function listOf<Item>(read: FieldReader<Item>, expected = 'a list'): FieldReader<readonly Item[]> {
  return (field, diagnostics) => {
    if (field.source.kind !== 'list') return reportUnexpected(field, expected, diagnostics)
    return field.source.items
      .map((source, index) => read({ path: pathTo(field.path, index), line: source.line, source }, diagnostics))
      .filter((item) => item !== undefined)
  }
}

/** Like `listOf`, but a single value stands for a list of one. */
export function oneOrListOf<Item>(read: FieldReader<Item>): FieldReader<readonly Item[]> {
  return (field, diagnostics) => {
    if (field.source.kind !== 'scalar') return listOf(read)(field, diagnostics)
    const item = read(field, diagnostics)
    return item === undefined ? undefined : [item]
  }
}

export function choiceOf<const Choice extends string>(...choices: readonly Choice[]): FieldReader<Choice> {
  return (field, diagnostics) => readChoice(field, choices, diagnostics)
}

/** Keeps the field, for a value that can only be read together with others. */
export const asField: FieldReader<YamlField> = (field) => field

/** A text or a number, as written. The empty text, which an unset variable leaves, counts as absent. */
export const readScalar: FieldReader<string> = (field, diagnostics) =>
  field.source.kind === 'scalar' ? field.source.text || undefined : reportUnexpected(field, 'a text or a number', diagnostics)

export const readLabels: FieldReader<Readonly<Record<string, string>>> = (field, diagnostics) =>
  readPairs(field, () => '', diagnostics)

export const readInteger: FieldReader<number> = (field, diagnostics) => {
  const text = field.source.kind === 'scalar' ? field.source.text : ''
  return /^-?\d{1,15}$/.test(text) ? Number(text) : reportUnexpected(field, 'a whole number', diagnostics)
}

/** Permission bits. As in Compose, a text or a number with a leading zero is octal, and any other number is decimal. */
export const readFileMode: FieldReader<number> = (field, diagnostics) => {
  const { source } = field
  if (source.kind === 'scalar') {
    // `644` and `1777` make no sense as decimal numbers, so their author meant octal.
    if (/^(?:[67][0-7]|55|177)[0-7]$/.test(source.text)) return Number.parseInt(source.text, 8)
    if (typeof source.value === 'number' && /^[1-9]\d{0,3}$/.test(source.text)) return source.value
    if (/^(?:0o?)?[0-7]{1,4}$/.test(source.text)) return Number.parseInt(source.text.replace('o', ''), 8)
  }
  return reportUnexpected(field, 'permission bits, as 0440', diagnostics)
}

/** The field at a path of keys. If a key is absent, the line and the value are those of its nearest ancestor. */
export function fieldAt(field: YamlField, ...keys: readonly string[]): YamlField {
  return keys.reduce((parent, key) => {
    const entry = entryOf(parent.source, key)
    return { path: pathTo(parent.path, key), line: entry?.line ?? parent.line, source: entry?.value ?? parent.source }
  }, field)
}

type Defined<Input> = { [Key in keyof Input]?: Exclude<Input[Key], undefined> }

/** A copy without the keys whose value is undefined. */
export function omitUndefined<const Input extends object>(input: Input): Defined<Input> {
  return Object.fromEntries(Object.entries(input).filter(([, value]) => value !== undefined)) as Defined<Input>
}

/** Undefined for an empty list or map, so that unused settings stay out of a spec. */
export function unlessEmpty<Input extends object>(input: Input | undefined): Input | undefined {
  return input === undefined || Object.keys(input).length === 0 ? undefined : input
}

/**
 * Decides whether a change to a service spec replaces tasks or starts a new spec version. Each field has a row in the
 * `specFields` table, whose `change` is its effect: `replace` replaces the tasks, and `version` only starts a new version. The
 * comparisons here ignore fields without the effect in question.
 */

import { isDeepStrictEqual } from 'node:util'
import { isObject } from '../../base/values/is-object.js'
import { resolvedTaskFields } from './resolved-fields.js'
import type { ResolvedServiceSpec } from './service.js'
import type { FieldMetadata, TaskChange } from './spec-field.js'
import { specFields } from './spec-fields.js'

type Comparison = (a: unknown, b: unknown) => boolean

const rows = { ...specFields, task: { ...specFields.task, fields: resolvedTaskFields } }

/** True if a task of one spec may keep running under the other. */
export const haveSameProgram = comparisonOfSpecs(['replace'])
/** True if the specs can share a spec version. */
export const haveSameVersion = comparisonOfSpecs(['replace', 'version'])

function comparisonOfSpecs(changes: readonly TaskChange[]): (a: ResolvedServiceSpec, b: ResolvedServiceSpec) => boolean {
  // Wrap the table in a row for the whole spec. Its `level` plays no part in a comparison.
  return comparisonOf({ level: 1, change: 'replace', fields: rows }, changes)
}

/** Compares only the fields that have one of these changes. The planners call the result often, so it is built once. */
export function comparisonOf(row: FieldMetadata, changes: readonly TaskChange[]): Comparison {
  const isFullyCompared = ({ change, fields = {} }: FieldMetadata): boolean =>
    changes.includes(change) && Object.values(fields).every(isFullyCompared)
  if (isFullyCompared(row)) return isDeepStrictEqual
  const parts = Object.entries(row.fields ?? {})
    .filter(([, { change }]) => changes.includes(change))
    .map(([name, inner]) => ({ name, isSame: comparisonOf(inner, changes) }))
  const compare: Comparison = (a = {}, b = {}) => {
    if (Array.isArray(a) && Array.isArray(b)) return a.length === b.length && a.every((item, index) => compare(item, b[index]))
    if (!isObject(a) || !isObject(b)) return isDeepStrictEqual(a, b)
    return parts.every(({ name, isSame }) => a[name] === b[name] || isSame(a[name], b[name]))
  }
  return compare
}

/** Lists the fields in which two specs differ. Pure. */
import { isDeepStrictEqual } from 'node:util'
import type { FieldChange } from '../tasks/service-plan.js'

/** Objects are compared key by key, and lists as a whole. */
export function changedFields(from: unknown, to: unknown, path = ''): readonly FieldChange[] {
  if (isDeepStrictEqual(from, to)) return []
  const [before, after] = [fieldsOf(from), fieldsOf(to)]
  if (before !== undefined && after !== undefined) {
    const keys = [...new Set([...before.keys(), ...after.keys()])]
    return keys.flatMap((key) => changedFields(before.get(key), after.get(key), path === '' ? key : `${path}.${key}`))
  }
  const type = from === undefined ? 'added' : to === undefined ? 'removed' : 'changed'
  // Report that a note or an environment variable has changed, but not its values.
  if (path === 'note' || /^(?:task|preDeploy)\.env\./.test(path)) return [{ path, type }]
  return [{ path, type, ...(from !== undefined && { from }), ...(to !== undefined && { to }) }]
}

/** An absent value counts as an object without fields. Undefined for a list or a plain value. */
function fieldsOf(value: unknown = {}): ReadonlyMap<string, unknown> | undefined {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? new Map(Object.entries(value)) : undefined
}

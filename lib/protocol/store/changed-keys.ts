import { differingKeys } from '../../model/spec/spec-settings.js'

/** The names of the fields that differ, for the detail of an event. */
export function changedKeys<T extends object>(was: T, now: T): readonly string[] {
  return differingKeys(was, now).toSorted()
}

import type { Filter } from '../../../protocol/contract/objects.js'

/** Orders lists by name. Compares UTF-16 code units, so the order is the same on every manager. */
export function byName(a: { readonly name: string }, b: { readonly name: string }): number {
  if (a.name === b.name) return 0
  return a.name < b.name ? -1 : 1
}

/** True if the object matches the filter's name prefix and has all its labels. */
export function matchesListFilter(
  { name, labels = {} }: { readonly name: string; readonly labels?: Readonly<Record<string, string>> | undefined },
  filter: Filter,
): boolean {
  if (filter.name !== undefined && !name.startsWith(filter.name)) return false
  return Object.entries(filter.labels ?? {}).every(([key, value]) => labels[key] === value)
}

import type { Filter } from '../../api/types.js'

/** Lists come in the order of names, in which people look for them. By UTF-16 code units: the same on every manager. */
export function byName(a: { readonly name: string }, b: { readonly name: string }): number {
  if (a.name === b.name) return 0
  return a.name < b.name ? -1 : 1
}

/** Whether an object is one of those asked for: by the beginning of its name, and by labels it has to carry. Pure. */
export function fits(
  { name, labels = {} }: { readonly name: string; readonly labels?: Readonly<Record<string, string>> | undefined },
  filter: Filter,
): boolean {
  if (filter.name !== undefined && !name.startsWith(filter.name)) return false
  return Object.entries(filter.labels ?? {}).every(([key, value]) => labels[key] === value)
}

/**
 * The store keys of the rows that belong to a service: one for each version of its spec, and one for each slot (replica number).
 */

export function specKey(service: string, specVersion: number): string {
  return `${service}/${specVersion}`
}

export function slotKey(service: string, slot: number): string {
  return `${service}/${slot}`
}

/** The two parts of a spec's or a slot's key. */
export function splitKey(key: string): readonly [service: string, number: number] {
  const cut = key.lastIndexOf('/')
  return [key.slice(0, cut), Number(key.slice(cut + 1))]
}

/** What the histories of a namespace count towards its quota. Pure. */
import type { View } from '../../view.js'

/** About what one name with its id or digest takes in a record. */
const entryBytes = 128

/** A spec that several releases hold counts once. */
export function releaseBytesIn(view: View, namespace: string): number {
  const specs = new Map<string, number>()
  let entries = 0
  for (const { services, uses, changes, scaled } of view.releasesIn(namespace)) {
    entries += 8 + services.length + uses.length + changes.length + scaled.length
    for (const { digest, sizeBytes } of services) specs.set(digest, sizeBytes)
  }
  return [...specs.values()].reduce((sum, each) => sum + each, entries * entryBytes)
}

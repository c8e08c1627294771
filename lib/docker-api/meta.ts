/** What Docker's objects have in common. Pure. */
import type { Meta } from '../contract/objects.js'

/** The advertised API is 1.50. From 1.52 on, clients expect other shapes of events and of `/system/df`. */
export const apiMinor = 50

/** Ids are skein's own, so an id from a Docker client works in a skein command, and the other way round. */
export function metaOf({ id, version, createdAt, updatedAt }: Meta) {
  return { ID: id, Version: { Index: version }, CreatedAt: createdAt.toISOString(), UpdatedAt: updatedAt.toISOString() }
}

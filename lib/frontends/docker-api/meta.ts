/** The versions that the Docker API server advertises, and the metadata fields that Docker's Swarm objects share. Pure. */
import { releaseVersion } from '../../base/version.js'
import type { Meta } from '../../protocol/contract/objects.js'

/** The advertised API is 1.50. From 1.52 on, clients expect other shapes of events and of `/system/df`. */
export const apiMinor = 50
/** Begins with the release of Docker that has this API, because tools compare it with the oldest that they support. */
export const serverVersion = `28.2.0+skein.${releaseVersion}`

/** Ids are skein's own, so an id from a Docker client works in a skein command, and the other way round. */
export function metaOf({ id, version, createdAt, updatedAt }: Meta) {
  return { ID: id, Version: { Index: version }, CreatedAt: createdAt.toISOString(), UpdatedAt: updatedAt.toISOString() }
}

/**
 * Asks a node whether a volume or host directory contains a database, by looking for well-known marker files. A deploy uses this
 * to refuse a second writer.
 */
import { posix } from 'node:path'
import type { ControlDeps } from '../../control/manager/api/deps.js'
import { databaseMarkers } from '../../model/data/database-markers.js'
import { isPath, sourceOf } from '../../model/data/volume.js'
import { volumeOwnerOf } from '../../protocol/store/resources/volume/queries.js'

type Deps = Pick<ControlDeps, 'store' | 'engines'>

/** The top of the volume, and the subdirectories that the images of databases recommend. */
const folders = ['', 'data', 'pgdata', 'db', '18/docker', '19/docker']
/** An inspection starts a container. It must end within a call's default deadline. */
const inspectTimeoutMs = 8_000

/** Checks the volume on the node that is recorded to have its data. False if that node does not respond. */
export function holdsDatabase(deps: Deps, name: string): Promise<boolean> {
  return hasDatabaseFiles(deps, volumeOwnerOf(deps.store.view(), name)?.node ?? '', sourceOf(name))
}

/** @param source A volume's name in the engine, or a path. */
export async function hasDatabaseFiles({ store, engines }: Deps, nodeId: string, source: string): Promise<boolean> {
  const node = store.view().node(nodeId)
  if (node?.state !== 'ready') return false
  const places = folders.flatMap((each) => databaseMarkers.map((file) => ({ source, folder: posix.join(each, file) })))
  // A node can search a volume, but not a host directory. Without a response, the deploy still warns.
  const search = { names: [source], depth: 'fresh' } as const
  const [inspections, searched] = await Promise.all([
    engines.call(node.id, 'lookAtData', { places }, inspectTimeoutMs).catch(() => []),
    isPath(source) ? [] : engines.call(node.id, 'lookAtVolumes', search, inspectTimeoutMs).catch(() => []),
  ])
  return inspections.some(({ top }) => top?.holds === 'one-file') || searched.some(({ database }) => database !== undefined)
}

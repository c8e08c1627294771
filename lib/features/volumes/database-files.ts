import { posix } from 'node:path'
import type { ControlWorld } from '../../control/manager/api/world.js'
import { databaseMarkers } from '../../model/data/database-markers.js'
import { sourceOf } from '../../model/data/volume.js'
import { nodeLevelOf } from '../../model/level.js'
import { homeOf } from '../../protocol/store/nouns/volume/queries.js'

/** The top of the volume, and the subdirectories that the images of databases recommend. */
const folders = ['', 'data', 'pgdata', 'db']
/** An older node ignores the folder of a host directory, and would report the directory itself. */
const foldersLevel = 7
/** A look starts a container. It must end within a call's default deadline. */
const lookWithinMs = 8_000

/** Looks for a database's marker file in a binding's data. False if its node does not say. */
export async function holdsDatabase({ store, engines }: Pick<ControlWorld, 'store' | 'engines'>, name: string): Promise<boolean> {
  const node = store.view().node(homeOf(store.view(), name)?.node ?? '')
  if (node?.state !== 'ready' || nodeLevelOf(node) < foldersLevel) return false
  const places = folders.flatMap((each) =>
    databaseMarkers.map((file) => ({ source: sourceOf(name), folder: posix.join(each, file) })),
  )
  const looks = await engines.ask(node.id, 'lookAtData', { places }, lookWithinMs).catch(() => []) // the deploy still warns
  return looks.some(({ top }) => top?.holds === 'one-file')
}

/**
 * Binds the host directories in a backup that was written below the capability `volumeMarks`. There only a slot's tasks show
 * where its directories are, and a backup has no tasks. Without a binding the slot would start on the first node that joins, with
 * an empty directory.
 */

import { dataOf, isPath, type VolumeBinding } from '../../../model/data/volume.js'
import { unknownNode } from '../../../model/legacy-text/markers.js'
import type { Tables } from '../../../protocol/store/tables.js'

export function unlocatedPaths(tables: Tables): readonly VolumeBinding[] {
  return [...tables.services()].flatMap(({ id, specVersion }) => {
    const spec = tables.spec(id, specVersion)
    return [...tables.slotsOfService(id)]
      .flatMap(({ slot }) => (spec === undefined ? [] : dataOf(spec, id, slot)))
      .filter(({ name, binds }) => binds && isPath(name))
      .map(({ name }) => ({ name, node: unknownNode, nodeName: unknownNode, hasData: true }))
  })
}

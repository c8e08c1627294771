import type { Bulk } from '../../contract/peers/bulk.js'
import { transferHandlers } from '../../manager/control/transfers.js'
import { volumeHandlers } from '../../manager/control/volumes.js'
import { managerFeature } from '../../manager/feature.js'
import type { FeatureWorld } from '../../manager/feature-list.js'
import { DiskKeeper } from '../../manager/keepers/disk-keeper.js'
import { TransferKeeper } from '../../manager/keepers/transfer-keeper.js'
import { volumeKeeper } from '../../manager/keepers/volume-keeper.js'
import { volumeProblems } from '../../manager/problems/of-data.js'
import { adoptVolumes, plannedIn } from '../../manager/volumes/adopt.js'
import { copyNote, homesNote } from '../../manager/volumes/homes-note.js'
import type { Task } from '../../model/task.js'

/** Bound data: its marks, sizes, moves, copies and restores. */
export function volumesManager(world: FeatureWorld & { readonly bulk: Bulk }) {
  const { store, engines, writer } = world
  return managerFeature({
    handlers: { ...volumeHandlers(world, writer), ...transferHandlers(world, writer) },
    keepers: [() => volumeKeeper(world), () => new DiskKeeper(world).loop, () => new TransferKeeper(world).loop],
    problems: volumeProblems,
    offers: {
      dataNote: (task: Task, reason: string) =>
        homesNote(store.view(), task, reason) + copyNote(store.view(), task, store.time.peek()),
    },
    prepareSpec({ service, spec, context }) {
      if (spec.task.image === undefined || spec.task.mounts === undefined) return undefined
      const planned = plannedIn(store.view(), context.namespace, service, spec)
      return adoptVolumes(store.view(), engines, [planned]).then((ops) => ({ ops }))
    },
  })
}

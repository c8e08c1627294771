import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureWorld } from '../../control/manager/feature-list.js'
import type { Service, ServiceSpec } from '../../model/spec/service.js'
import type { Task } from '../../model/tasks/task.js'
import type { Bulk } from '../../protocol/contract/peers/bulk.js'
import { DiskKeeper } from './disks/disk-keeper.js'
import { fatesOf } from './fates.js'
import { bindingsFor, volumeHandlers } from './handlers.js'
import { VolumeHolds } from './holds.js'
import { volumeProblems } from './problems.js'
import { refuseHiddenDatabase } from './slots/hidden-database.js'
import { SlotVolumeKeeper } from './slots/keeper.js'
import { projectFilesKeeper } from './stacks/files-keeper.js'
import { stackMoveHandlers } from './stacks/handlers.js'
import { adoptVolumes, plannedIn } from './transfers/adopt.js'
import { FinishedTransfers } from './transfers/finished.js'
import { transferHandlers } from './transfers/handlers.js'
import { copyNote, homesNote } from './transfers/homes-note.js'
import { TransferKeeper } from './transfers/transfer-keeper.js'
import { volumeKeeper } from './volume-keeper.js'
import { DatabaseWriters } from './writers/database-writers.js'

/** Bound data: its marks, sizes, moves, copies and restores. */
export function volumesManager(world: FeatureWorld & { readonly bulk: Bulk }) {
  const { store, engines, writer } = world
  const finished = new FinishedTransfers(store, world.clock)
  const holds = new VolumeHolds(world)
  const writers = new DatabaseWriters(world)
  return managerFeature({
    start: () => finished.start(),
    stop: () => finished.stop(),
    handlers: {
      ...volumeHandlers(world, writer),
      ...transferHandlers(world, writer, finished),
      ...stackMoveHandlers(world, writer),
    },
    keepers: [
      () => volumeKeeper(world),
      () => new SlotVolumeKeeper(world).loop,
      () => holds.keeper(),
      () => new DiskKeeper(world).loop,
      () => new TransferKeeper(world).loop,
      () => projectFilesKeeper(world),
      () => writers.keeper(),
    ],
    problems: {
      finders: [...volumeProblems.finders, writers.find.bind(writers)],
      endings: { ...volumeProblems.endings, writers: writers.end.bind(writers) },
    },
    offers: {
      bindingsFor: (specs: readonly ServiceSpec[], namespace: string) =>
        bindingsFor(
          world,
          specs.filter(({ task }) => task.mounts !== undefined),
          namespace,
        ),
      holdVolumes: (service: string) => holds.secure(service),
      dataFates: (services: readonly Service[], node: string) => fatesOf(world, services, 'drain', node),
      dataNote: (task: Task, reason: string) =>
        homesNote(store.view(), task, reason) + copyNote(store.view(), task, store.time.peek()),
    },
    prepareSpec({ service, spec, context }) {
      if (spec.task.image === undefined || spec.task.mounts === undefined) return undefined
      const planned = plannedIn(store.view(), context.namespace, service, spec)
      return refuseHiddenDatabase(world, store.view().service(service), spec).then(async () => ({
        ops: await adoptVolumes(store.view(), engines, [planned]),
      }))
    },
  })
}

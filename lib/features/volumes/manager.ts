import { managerFeature, type SpecWrite } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { WorkProgress } from '../../control/manager/work-progress.js'
import type { Service, ServiceSpec } from '../../model/spec/service.js'
import type { Task } from '../../model/tasks/task.js'
import type { BulkTransport } from '../../protocol/contract/peers/bulk.js'
import { DiskController } from './disks/disk-controller.js'
import { fatesOf } from './fates.js'
import { bindingsFor, volumeHandlers } from './handlers.js'
import { VolumeHolds } from './holds.js'
import { findStuckTransfers, volumeProblems } from './problems.js'
import { SlotVolumeController } from './slots/controller.js'
import { rejectDroppedDatabase } from './slots/dropped-database.js'
import { rejectHiddenDatabase } from './slots/hidden-database.js'
import { projectFilesController } from './stacks/files-controller.js'
import { stackMoveHandlers } from './stacks/handlers.js'
import { adoptVolumes, plannedIn } from './transfers/adopt.js'
import { ownerNodesHint, restoreHint } from './transfers/data-hints.js'
import { FinishedTransfers } from './transfers/finished.js'
import { transferHandlers } from './transfers/handlers.js'
import { TransferController } from './transfers/transfer-controller.js'
import { volumeController } from './volume-controller.js'
import { DatabaseWriters } from './writers/database-writers.js'

/**
 * Wires up the manager side of volumes: the handlers, leader controllers and alerts that track which node has each volume's data,
 * and that measure, move, snapshot and restore it.
 */
export function volumesManager(deps: FeatureDeps & { readonly bulk: BulkTransport }) {
  const { store, writer } = deps
  const finished = new FinishedTransfers(store, deps.clock)
  const holds = new VolumeHolds(deps)
  const writers = new DatabaseWriters(deps)
  const passes = new WorkProgress(deps.clock)
  return managerFeature({
    start: () => finished.start(),
    stop: () => finished.stop(),
    handlers: {
      ...volumeHandlers(deps, writer),
      ...transferHandlers(deps, writer, finished),
      ...stackMoveHandlers(deps, writer),
    },
    controllers: [
      () => volumeController(deps),
      () => new SlotVolumeController(deps).loop,
      () => holds.controller(),
      () => new DiskController(deps).loop,
      () => new TransferController(deps, passes).loop,
      () => projectFilesController(deps),
      () => writers.controller(),
    ],
    problems: {
      finders: [...volumeProblems.finders, writers.find.bind(writers), (context) => findStuckTransfers(context, passes)],
      endings: { ...volumeProblems.endings, writers: writers.end.bind(writers) },
    },
    // Functions that other parts of the manager call: to record the nodes of new services' volumes, to protect a stopped
    // service's volumes from pruning, to predict what a drain does to data, and to explain a task that waits for data.
    offers: {
      bindingsFor: (specs: readonly ServiceSpec[], namespace: string) =>
        bindingsFor(
          deps,
          specs.filter(({ task }) => task.mounts !== undefined),
          namespace,
        ),
      holdVolumes: (service: string) => holds.secure(service),
      dataFates: (services: readonly Service[], node: string) => fatesOf(deps, services, 'drain', node),
      dataHint: (task: Task, reason: string) =>
        ownerNodesHint(store.view(), task, reason, store.time.peek()) + restoreHint(store.view(), task, store.time.peek()),
    },
    prepareSpec({ service, spec, context }) {
      return spec.task.image === undefined ? undefined : prepareData(deps, { service, spec, context })
    },
  })
}

/**
 * Runs before a service is written. Rejects a spec that would lose access to a database, and records the nodes of its volumes
 * that already exist.
 */
async function prepareData(deps: FeatureDeps, { service, spec, context }: SpecWrite) {
  const { store, engines } = deps
  await rejectDroppedDatabase(deps, store.view().service(service), spec)
  if (spec.task.mounts === undefined) return {}
  const planned = plannedIn(store.view(), context.namespace, service, spec)
  await rejectHiddenDatabase(deps, store.view().service(service), spec)
  return { ops: await adoptVolumes(store.view(), engines, [planned]) }
}

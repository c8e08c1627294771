/**
 * The manager's RPC handlers for off-site backups. A run is one backup, and the target is the directory or bucket that stores it.
 * The process that writes a backup requests its plan, then streams each volume through `backups.data`.
 */

import type { Handlers } from '../../../control/manager/api/handlers.js'
import type { FeatureDeps } from '../../../control/manager/feature-list.js'
import { backupModesOf } from '../../../control/orchestrator/volumes/backup-modes.js'
import { leftOverData } from '../../../control/orchestrator/volumes/left-over.js'
import { schedulesOf } from '../../../control/orchestrator/volumes/schedules.js'
import { levelOf } from '../../../model/level.js'
import type { Service } from '../../../model/spec/service.js'
import type { Task } from '../../../model/tasks/task.js'
import type { offSiteMethods, RunPlan } from '../../../protocol/contract/data/off-site.js'
import type { BulkTransport } from '../../../protocol/contract/peers/bulk.js'
import { hasRole, isOperator } from '../../../protocol/contract/principal.js'
import type { Op } from '../../../protocol/store/command.js'
import { blobUses, describeBlobUses } from '../../../protocol/store/resources/blob/queries.js'
import { isRehearsal } from '../../../protocol/store/resources/cluster/rebuild.js'
import { groupOf } from '../../../protocol/store/resources/transfer/queries.js'
import { declaredPathsOf } from '../../../protocol/store/resources/volume/locations.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { listWithinMs } from '../../volumes/handlers.js'
import { presentStoredRun } from '../off-site/layout.js'
import { isDirectory } from '../off-site/open-target.js'
import { listRuns } from '../off-site/read-run.js'
import { pinRun } from '../off-site/retention.js'
import { deletedBindings, deletionWarning } from './deleted-data.js'
import { hasImagePaths } from './image-paths.js'
import { omissionsOf } from './left-out.js'
import { describeBindings, modeWarnings, pausedTasks, savedBindings, skippedData } from './plan.js'
import { archiveFiles, findComposeFiles, plannedFiles, plannedProjects } from './project-files.js'
import type { BackupRunData } from './run-data.js'
import { scheduleHandlers } from './schedule-handlers.js'
import { backupStatus, unsavedData } from './status.js'
import { callBeforeDeadline, guardedTarget, markerOf, scheduledTarget, targetOf } from './stored-target.js'

export function offSiteHandlers(
  deps: FeatureDeps & { readonly bulk: BulkTransport },
  data: BackupRunData,
): Handlers<keyof typeof offSiteMethods> {
  const { store, clock } = deps
  const { submit, once } = deps.writer
  return {
    'backups.plan': () => planRun(deps),
    async *'backups.data'({ name, mustCopy }, { signal }) {
      yield* data.read(name, mustCopy, signal)
    },
    'backups.composeFiles': (stack) => findComposeFiles(deps, stack),
    async *'backups.files'(files, { signal }) {
      if (!deps.leading()) throw deps.notLeader()
      yield* archiveFiles(deps, files, AbortSignal.any([deps.term(), signal ?? []].flat()))
    },
    // Records a backup that a client has written. `once` skips a retried request that was already executed.
    'backups.report': ({ name: run, sizeBytes, ...backup }, context) =>
      once(context, async () => {
        const { target, atMs, saved, isIncomplete } = backup
        const ops: Op[] = [{ op: 'backups.remember', backup: { run, ...backup } }]
        if (!isIncomplete && atMs > (store.view().backupHistory().good?.atMs ?? 0))
          ops.push({ op: 'backups.record', history: { good: { run, target, atMs, sizeBytes }, saved } })
        await submit(ops, context)
      }),
    ...scheduleHandlers(deps),
    'backups.list': async (_, context) => {
      const target = guardedTarget(deps, scheduledTarget(deps).stored)
      return (await callBeforeDeadline(deps, target.url, context, (signal) => listRuns(target, signal))).map(presentStoredRun)
    },
    'backups.pin': ({ name, isPinned }, context) =>
      once(context, async () => {
        const target = guardedTarget(deps, scheduledTarget(deps).stored)
        await callBeforeDeadline(deps, target.url, context, (signal) => pinRun(target, name, { isPinned, signal }))
        // The pin is stored on the target. This entry changes nothing, but puts the call into the audit trail.
        await submit([{ op: 'backups.record', history: {} }], context)
      }),
    'backups.status': async (_, { principal }) => {
      const view = store.view()
      const { schedule, ...status } = backupStatus(view, clock.wallMs())
      if (!isOperator(principal) || !hasRole(principal, 'clusterAdmin')) return { ...status, ...(schedule && { schedule }) }
      const { ended, verified } = view.backupHistory()
      const failure = ended?.failure || verified?.failure
      const presented = schedule && { url: scheduledTarget(deps).stored.url, ...schedule, ...(failure && { failure }) }
      return { ...status, ...(presented && { schedule: presented }), unsaved: unsavedData(view) }
    },
    // The marker is a file with a random id, by which managers confirm that they see the same directory. Empty if there is none.
    'backups.marker': async ({ url }, { signal }) => (isDirectory(url) ? await markerOf(targetOf(deps, { url }), signal) : ''),
  }
}

/** Lists what a backup would save, pause and leave out now. A binding is the record of which node has a volume or directory. */
async function planRun({ store, engines, clock, cluster }: FeatureDeps): Promise<RunPlan> {
  const mayUseImageVolumes = ({ imageVolumesVersion }: Service): boolean => imageVolumesVersion !== undefined
  const targets = [...store.view().services()].some(mayUseImageVolumes) ? engines.nodes() : []
  const responses = await engines.callAll(targets, 'listSlotVolumes', {}, listWithinMs)
  const deleted = await deletedBindings({ store, engines })
  const view = store.view()
  // The VOLUME paths of the service's image: as stored, or else as the nodes report them. 'unknown' if none is reported and the
  // node of one of its tasks has not responded.
  const imagePaths = (service: Service): readonly string[] | 'unknown' => {
    if (hasImagePaths(service)) return declaredPathsOf(service)
    const paths = responses.flatMap(({ response }) =>
      response.flatMap((each) => (each.service === service.id && each.path) || []),
    )
    const isUnasked = ({ node }: Task) => node !== undefined && !responses.some((each) => each.node.id === node)
    return paths.length === 0 && mayUseImageVolumes(service) && [...view.tasksOfService(service.id)].some(isUnasked)
      ? 'unknown'
      : paths
  }
  const names = savedBindings(view).filter((name) => !deleted.includes(name))
  const skipped = skippedData(view)
  const [files, projects] = [plannedFiles(view), plannedProjects(view)]
  const lost = [...blobUses(view)].filter(({ blob }) => blob.holders.length === 0)
  return {
    cluster,
    // A rehearsal (test restore) does not replace the real cluster, so its backups must not be mistaken for that cluster's
    // newest.
    origin: isRehearsal(view) ? cluster : (view.cluster?.restoredFrom?.at(-1) ?? cluster),
    level: levelOf(view.cluster),
    wallMs: Math.floor(clock.wallMs()),
    bindings: describeBindings(view, names),
    awaitingCommands: awaitingCommands(view, names),
    withoutData: [...view.volumes()].flatMap(({ name, node }) => (node === undefined || names.includes(name) ? [] : name)),
    warnings: [
      ...describeBlobUses(lost).map(
        (name) => `no node holds ${name}, so the backup does not include it; deploy or push it again`,
      ),
      ...Array.from(
        leftOverData(view),
        (name) => `only the old cluster's backups contain ${name}, which belonged to a removed slot`,
      ),
      ...deleted.map((name) => deletionWarning(view, name)),
      ...modeWarnings(view, names),
    ],
    ...(skipped.length > 0 && { skipped }),
    pauses: pausedTasks(view, names),
    leftOut: omissionsOf(view, imagePaths).map(({ isWritten: _, ...omission }) => omission),
    ...(files.length > 0 && { files }),
    ...(projects.length > 0 && { projects }),
  }
}

/**
 * Returns those of the named volumes whose backup must wait for a service's backup command or `before` hook, either of which may
 * hang.
 */
function awaitingCommands(view: StoreView, names: readonly string[]): readonly string[] {
  const modeOf = backupModesOf(view)
  // A hook delays its whole group: the volumes that are read together, because a task shares them or their paths overlap.
  const hooks = schedulesOf(view).filter(({ backup }) => backup.before !== undefined)
  const hooked = new Set(hooks.flatMap((each) => groupOf(view, each.names, each.node)))
  return names.filter((name) => modeOf(name).mode === 'command' || hooked.has(name))
}

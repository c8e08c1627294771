/**
 * Before a node creates a task's container, it asks the leader for admission. This part chooses the task's "slot volumes": those
 * that skein creates for the image's VOLUMEs and for anonymous mounts, and tracks for each replica slot. It keeps a task from
 * starting without a database that is in one of them.
 */

import type { ControlDeps } from '../../../control/manager/api/deps.js'
import { lookUpMs } from '../../../control/manager/engines/engines.js'
import { imagePathLimits } from '../../../model/data/slot-volume.js'
import { sourceOf, type VolumeBinding } from '../../../model/data/volume.js'
import type { Node } from '../../../model/nodes/node.js'
import { type Task, taskId } from '../../../model/tasks/task.js'
import type { Op } from '../../../protocol/store/command.js'
import { volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import {
  anonymousPathsOf,
  ownVolumesOfTask,
  pathOf,
  recordsSlotVolumes,
} from '../../../protocol/store/resources/volume/slot-queries.js'
import { anonymousUseOf, chooseVolume, type VolumeSharing, volumeSlotOf } from './choice.js'
import { taskRejectionReason } from './dropped-database.js'
import { inspectionOps, isCandidate } from './survey.js'

type Deps = Pick<ControlDeps, 'store' | 'engines'>

export type SlotAdmission =
  /** The task may start. `volumes` maps container paths to volume names; without it, the node chooses them. */
  | { readonly type: 'go'; readonly volumes?: Readonly<Record<string, string>>; readonly ops: readonly Op[] }
  /**
   * The task must be rescheduled, because it would start without its database. The operations tie the slot to the database's
   * node.
   */
  | { readonly type: 'displace'; readonly ops: readonly Op[] }
  | { readonly type: 'refuse'; readonly why: string }

/**
 * An inspection may start a container. If the node takes longer, the task starts anyway, and the old volume is retired (set aside
 * for a restore).
 */
const inspectTimeoutMs = 2 * lookUpMs

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION if the node's engine does not answer */
export async function admitSlotVolumes(
  deps: Deps,
  task: Task,
  node: Node,
  imagePaths: readonly string[],
): Promise<SlotAdmission> {
  const { store, engines } = deps
  const spec = store.view().spec(task.service, task.specVersion)
  if (spec === undefined) return { type: 'go', ops: [] }
  const wanted = [
    ...imagePaths.map((path): [string, VolumeSharing] => [path, { kind: 'image' }]),
    ...anonymousPathsOf(spec).map((path): [string, VolumeSharing] => [path, anonymousUseOf(store.view(), task)]),
  ].filter(([path], index) => index < imagePathLimits.count && path.length <= imagePathLimits.chars && path.isWellFormed())
  const slot = `${task.service}.${volumeSlotOf(task, spec)}`
  // Null if nothing is needed, or if the node chooses these volumes itself.
  const found =
    wanted.length > 0 && recordsSlotVolumes(node) ? await engines.call(node.id, 'findSlotVolumes', { slot }, 2 * lookUpMs) : null
  const choose = () =>
    wanted.flatMap(([path, use]) => {
      const name = chooseVolume(store.view(), { task, spec, path, use, found: found ?? [] })
      // A node that chooses for itself finds a volume by its labels, if a move has brought one.
      return found !== null || store.view().volume(name) !== undefined ? { path, use, name } : []
    })
  const chosenBefore = choose().map(({ name }) => name)
  // The slot's recorded volumes that this task would not mount. A database in one of them refuses the task if the image no longer
  // declares its path (`dropped`), and otherwise ties the slot to that volume's node.
  const unused = ownVolumesOfTask(store.view(), task).filter(({ name }) => !chosenBefore.includes(name))
  const dropped = unused.filter(({ name }) => !imagePaths.includes(pathOf(name)))
  const why = dropped.length === 0 ? undefined : await taskRejectionReason(deps, task, dropped)
  if (why !== undefined) return { type: 'refuse', why }
  const passedOver = unused.filter((each) => !dropped.includes(each) && isCandidate(store.view(), each))
  const holds = (await Promise.all(passedOver.map((binding) => databaseOps(deps, binding)))).flat()
  if (holds.length > 0) return { type: 'displace', ops: holds }
  const chosen = choose()
  const ops = chosen.map(
    ({ name, use }): Op => ({ op: 'slotVolume.use', name, node: node.id, service: task.service, ...use, tasks: [taskId(task)] }),
  )
  return {
    type: 'go',
    ops,
    ...(found && { volumes: Object.fromEntries(chosen.map(({ path, name }) => [path, sourceOf(name)])) }),
  }
}

/** Checks the volume for a database now, because one may have appeared since the last periodic inspection. */
async function databaseOps({ store, engines }: Deps, binding: VolumeBinding): Promise<readonly Op[]> {
  const owner = engines.nodes().filter(({ id }) => id === volumeOwnerOf(store.view(), binding.name)?.node)
  const [response] = await engines.callAll(
    owner,
    'lookAtVolumes',
    { names: [sourceOf(binding.name)], depth: 'fresh' },
    inspectTimeoutMs,
  )
  const [inspection] = response?.response ?? []
  return inspection === undefined
    ? []
    : inspectionOps(store.view(), binding, inspection).filter(({ op }) => op === 'slotVolume.hold')
}

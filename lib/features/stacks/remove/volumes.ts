/** Deletes the named volumes of a stack that is being removed. */

import { isSkeinError } from '../../../base/errors.js'
import type { Workflow } from '../../../control/client/workflow.js'
import { shellName } from '../../../model/data/volume.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Call } from '../../../protocol/contract/call.js'
import { doomedVolumes, type VolumeChoice, type VolumeRemovalInput } from './doomed-volumes.js'

/**
 * Chooses the volumes to delete (`doomed`) and the host directories to forget (`unbound`), and has the cluster check in advance
 * that this is possible. The check includes the volumes that may belong to the stack, but that no engine has listed (`unseen`).
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if one of the volumes could not be deleted now
 */
export async function chooseVolumes(flow: Workflow, removals: readonly VolumeRemovalInput[]): Promise<VolumeChoice> {
  const { items } = await flow.cluster.volumes.list(flow.call)
  const choice = doomedVolumes(items, removals)
  const isEverywhere = removals.some(({ specs }) => specs.some(hasVolumeOnEachNode))
  await flow.calls.call(
    'volumes.checkRemoval',
    { names: [...new Set([...[...choice.doomed, ...choice.unbound].map(({ name }) => name), ...choice.unseen])], isEverywhere },
    flow.call,
    {
      name: flow.name,
    },
  )
  return choice
}

function hasVolumeOnEachNode({ mode, task }: ServiceSpec): boolean {
  return (mode === 'global' || mode?.job === 'global') && task.mounts?.some(({ type }) => type === 'volume') === true
}

/**
 * @param write Call options that mark the write as part of the stack's removal, so that it is ordered against concurrent deploys.
 */
export async function removeVolume(flow: Workflow, name: string, write: Call): Promise<void> {
  const { volumes } = flow.cluster
  try {
    const { restorePoints = [] } = await volumes.get(name, flow.call)
    // Suppress warnings: a global service's volume is meant to be deleted from every node.
    await volumes.remove(name, { ...write, onWarning: () => undefined })
    if (restorePoints.length > 0)
      flow.note(
        'removal',
        `the snapshots and backups of ${name} stay; to bring one back, see skein volume restore ${shellName(name)}`,
      )
  } catch (error) {
    if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
  }
}

/**
 * Decides what a stack's `external` volumes mean in a namespace: one team's isolated part of the cluster, whose volume names are
 * separate from the Docker engine's. A mount with `external: true` refers to the engine's volume.
 */

import type { Workflow } from '../../../control/client/workflow.js'
import type { Mount, VolumeMount } from '../../../model/data/mount.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { defaultNetwork } from '../../../model/traffic/network.js'
import type { Service } from '../../../protocol/contract/service-state.js'

/**
 * An external volume means the namespace's volume of that name if there is one, and otherwise the Docker engine's. A service that
 * already mounts the engine's volume keeps it. In `default` both are the same, and the specs do not change.
 */
export async function withExternalVolumes(
  { cluster, call }: Workflow,
  specs: readonly ServiceSpec[],
  current: readonly Service[],
): Promise<readonly ServiceSpec[]> {
  if (!specs.some(({ task }) => task.mounts?.some(isFromOutside))) return specs
  // Seeing the cluster's default network shows that the caller is in the namespace `default`.
  if ((await cluster.networks.list({}, call)).items.some(({ id }) => id === defaultNetwork.id)) return specs
  const own = new Set((await cluster.volumes.list(call)).items.map(({ name }) => name))
  return specs.map((spec) => {
    const before = current.find(({ name }) => name === spec.name)?.spec.task.mounts ?? []
    const isForeign = ({ source = '' }: VolumeMount): boolean =>
      before.filter(isFromOutside).find((mount) => mount.source === source)?.external ?? !own.has(source)
    const mounts = spec.task.mounts?.map((mount) =>
      isFromOutside(mount) && isForeign(mount) ? { ...mount, external: true } : mount,
    )
    return mounts === undefined ? spec : { ...spec, task: { ...spec.task, mounts } }
  })
}

/** The volumes that a stack defines carry its label. */
function isFromOutside(mount: Mount): mount is VolumeMount {
  return mount.type === 'volume' && mount.source !== undefined && mount.labels?.[stackLabel] === undefined
}

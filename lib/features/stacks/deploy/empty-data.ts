/** Warns when a service starts without the data that it had before. */

import { posix } from 'node:path'
import { isSkeinError } from '../../../base/errors.js'
import type { Workflow } from '../../../control/client/workflow.js'
import { shellName } from '../../../model/data/volume.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Call } from '../../../protocol/contract/call.js'
import type { SpareCopy } from '../../../protocol/contract/data/transfers.js'
import type { PreparedDeploy } from './prepare.js'

/**
 * Lets services start even if their volume or directory has lost its data, and warns of each case. Upgrades and resets often
 * delete or move a directory between `down` and `up`.
 * @param idle The specs of services that a user has stopped or removed.
 */
export async function acceptEmptyData(flow: Workflow, idle: readonly ServiceSpec[], call: Call): Promise<void> {
  const specs = idle.filter(({ task }) => task.mounts?.some(({ type }) => type !== 'tmpfs'))
  if (specs.length === 0) return
  const { items } = await flow.calls.call('volumes.acceptEmpty', { specs }, call, { name: flow.name })
  for (const what of items)
    flow.warn(
      'volume',
      `the ${what} no longer has its earlier data, so its service starts without that; if a disk is not mounted, stop the service, and mount it`,
    )
}

/**
 * When a service is removed, the volumes that skein created for it are retired: kept until they expire. A new service of the same
 * name does not get them, so the warning says how to restore them.
 */
export async function retiredDataWarnings(
  flow: Workflow,
  { services, removed, namespace }: Pick<PreparedDeploy, 'services' | 'removed' | 'namespace'>,
): Promise<readonly string[]> {
  const containers = services.create.filter(({ task }) => task.image !== undefined)
  const retired = containers.length === 0 ? [] : (await retiredVolumes(flow)).filter((each) => each.namespace === namespace)
  const scope = namespace === undefined ? '' : ` --namespace ${namespace}`
  return containers.flatMap(({ name }) => {
    // A path at which the service had a named volume or a directory before `down` was retired earlier, and may be restored there.
    const mounts = removed.find((spec) => spec.name === name)?.task.mounts ?? []
    const mounted = mounts.flatMap((mount) => ('source' in mount && mount.source ? posix.resolve('/', mount.target) : []))
    const own = retired.filter(({ volumes: [volume = ''] }) => {
      const [, path = '', service] = /^\/skein-image(.*)@([^@]+)\.[1-9]\d*$/s.exec(volume) ?? []
      return service === name && !mounted.includes(path)
    })
    const [largest] = own.toSorted((a, b) => b.sizeBytes - a.sizeBytes)
    if (largest === undefined) return []
    const {
      id,
      volumes: [volume = ''],
      nodeName,
      expiresAt,
    } = largest
    const until = expiresAt === undefined ? '' : ` until ${expiresAt.toISOString().slice(0, 10)}`
    const others = own.length > 1 ? '; skein volume snapshot ls --retired lists the others' : ''
    const restore = `skein volume restore ${shellName(volume)} --copy ${id} --force${scope}`
    return `${name} starts without the data that it had before its removal; ${nodeName} keeps that${until}, and \`${restore}\` brings it back${others}`
  })
}

async function retiredVolumes({ cluster, call }: Workflow): Promise<readonly SpareCopy[]> {
  try {
    return (await cluster.volumes.copies({ ...call, retired: true })).items
  } catch (error) {
    // A key that may only plan cannot list volumes.
    if (isSkeinError(error, 'ERR_SKEIN_FORBIDDEN')) return []
    throw error
  }
}

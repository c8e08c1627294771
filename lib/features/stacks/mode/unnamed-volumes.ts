/** Warns of the data that a move from Docker Compose would leave behind, because Compose keeps it in volumes without a name. */

import { posix } from 'node:path'
import { commandText } from '../../../base/text/command-text.js'
import type { Workflow } from '../../../control/client/workflow.js'
import { slotVolumeDisplayName } from '../../../model/data/slot-volume.js'
import type { UnnamedVolume } from '../../../model/data/unnamed-volume.js'
import { isContainer } from '../../../model/nodes/driver-abilities.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { modeLabels } from '../../../model/stacks/stack-mode.js'
import type { PreparedDeploy } from '../deploy/prepare.js'
import { hostsFor } from './context.js'

export async function warnOfUnnamedVolumes(flow: Workflow, prepared: PreparedDeploy): Promise<void> {
  const { stack, services, hosts, idle, namespace } = prepared
  const created = services.create.filter(({ task }) => isContainer(task))
  // The nodes are surveyed for Compose mode, and for the first deploy of a plain Compose file.
  if (created.length === 0 || hosts.length === 0 || namespace !== undefined) return
  const project = created[0]?.labels?.[modeLabels.project] ?? stack.name
  const { items, unchecked } = await flow.calls.call('stacks.unnamedVolumes', { project }, flow.call, { name: flow.name })
  const unknown = unchecked.filter((node) => created.some((spec) => hostsFor(spec, { hosts }).some(({ name }) => name === node)))
  if (unknown.length > 0 && prepared.mode === 'compose' && idle.length === 0)
    flow.note(
      'volume',
      `${unknown.join(', ')}: not checked for data in Docker Compose's unnamed volumes; that needs a responsive engine`,
    )
  const known = items.length === 0 ? [] : (await flow.cluster.volumes.list(flow.call)).items.map(({ name }) => name)
  // A deploy starts the service before the user can import. After a plan the volume is still empty, or must not be overwritten.
  const [force, effect] = prepared.isPlan ? [[], ''] : [['--force'], ', which replaces what the service has written there since']
  for (const volume of items) {
    const spec = created.find(({ name }) => name === `${stack.name}_${volume.service}`)
    if (spec === undefined) continue
    const { container, path, nodeName } = volume
    const target = importTargetOf(spec, volume)
    // The cluster knows the target once the data is imported.
    if (target !== undefined && known.includes(target)) continue
    const source = `${container}:${posix.join(path, '/')}.`
    const command =
      target === undefined
        ? `docker cp --archive ${commandText([source])} DIRECTORY`
        : `docker cp ${commandText([source])} - | ${commandText(['skein', 'volume', 'import', target, '--to', nodeName, '--outside-links', ...force])}`
    flow.warn(
      'volume',
      `${spec.name} starts without the data that Compose's container has in an unnamed volume at ${path}; to bring it along${effect}, run \`docker compose stop\` on ${nodeName}, and before \`docker compose down\`: ${command}`,
    )
  }
}

/** The volume that the service will have at that path. Undefined if it mounts something there that takes no import. */
function importTargetOf({ name, task }: ServiceSpec, { path, slot }: UnnamedVolume): string | undefined {
  const mount = task.mounts?.find(({ target }) => posix.resolve('/', target) === path)
  if (mount !== undefined && mount.type !== 'volume') return undefined
  return mount?.source ?? slotVolumeDisplayName({ path, scopedService: name, slot })
}

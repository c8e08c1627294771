/**
 * Queries the cluster for what a deploy needs to apply Compose or Swarm mode (see `../mode`): the nodes, which of them is the
 * caller's own machine, and which volumes, paths and Docker networks each has.
 */

import { existsSync } from 'node:fs'
import { hostname } from 'node:os'
import { machineId } from '../../../base/machine-id.js'
import type { Workflow } from '../../../control/client/workflow.js'
import { isSlotVolumeDisplayName } from '../../../model/data/slot-volume.js'
import { isPath } from '../../../model/data/volume.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { type ModeContext, projectSourcesOf, type SurveyedHost } from '../mode/context.js'

export async function readModeContext(flow: Workflow, stack: Stack, running: readonly ServiceSpec[]): Promise<ModeContext> {
  const hasMounts = [...stack.services, ...running].some(({ task }) => task.mounts !== undefined)
  const [hosts, volumes] = await Promise.all([
    readHosts(flow, stack, running),
    hasMounts ? flow.cluster.volumes.list(flow.call) : { items: [] },
  ])
  // Leave out the volumes that skein creates by itself, for an image's VOLUME paths and for anonymous volumes.
  return { hosts, running, volumes: volumes.items.filter(({ name }) => !isSlotVolumeDisplayName(name)) }
}

/**
 * Lists the nodes, each with the stack's mount sources that exist there (`present`), its external Docker `networks`, and the
 * services that last `ran` there. If a node's engine does not respond, its host name decides whether it is the caller's machine.
 */
export async function readHosts(
  flow: Workflow,
  { name, services, networks: own, paths }: Pick<Stack, 'name' | 'services' | 'networks' | 'paths'>,
  running: readonly ServiceSpec[] = [],
): Promise<readonly SurveyedHost[]> {
  const mounts = services.flatMap(({ task }) => task.mounts ?? [])
  const named = mounts.flatMap((mount) => ((mount.type === 'bind' || mount.type === 'volume') && mount.source) || [])
  const sources = [...new Set([...named, ...projectSourcesOf(running)])]
  const networks = [...new Set(services.flatMap(({ task }) => task.networks ?? []))].filter(
    (each) => !own.some((network) => network.name === each),
  )
  const { items: nodes } = await flow.cluster.nodes.list(flow.call)
  const request = { stack: name, machine: machineId(), networks, sources }
  const { items: surveys } = await flow.calls.call('stacks.survey', request, flow.call, { name: flow.name })
  // Check the local disk too, because the peer's user may lack access to the project. Paths with `files` belong to a stack that
  // was passed as a string, and are never looked up on disk.
  const seen = sources.filter(
    (source) => isPath(source) && paths?.some(({ path, files }) => path === source && files === undefined) && existsSync(source),
  )
  return nodes.map((node) => {
    const survey = surveys.find((each) => each.node === node.id)
    const { isCaller = node.description?.hostname === hostname(), present = [] } = survey ?? {}
    return {
      ...node,
      networks: [],
      ran: [],
      ...survey,
      isCaller,
      // The leader sends `awaited`, even an empty one, only for the stack's node.
      isStackNode: survey?.awaited !== undefined,
      present: isCaller ? [...new Set([...present, ...seen])] : present,
    }
  })
}

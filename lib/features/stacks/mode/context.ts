/**
 * The snapshot of the cluster from which a deploy decides how to apply a stack's mode, with helpers to query it. Swarm mode uses
 * Swarm's defaults. Compose mode uses Docker Compose's, and keeps the stack on one node.
 */

import type { BindMount } from '../../../model/data/mount.js'
import { projectFilesOf } from '../../../model/data/project-files.js'
import { namedSourceOf } from '../../../model/data/volume.js'
import { abilitiesOf, driverOf } from '../../../model/nodes/driver-abilities.js'
import { meetsConstraints, type NodeAttributes } from '../../../model/spec/constraints.js'
import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { modeLabels, modeOfService } from '../../../model/stacks/stack-mode.js'
import { composeStackOf, onStackNode } from '../../../model/stacks/stack-node.js'
import type { Volume } from '../../../protocol/contract/data/volumes.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { StackHostSurvey } from '../../../protocol/contract/stack-survey.js'

/**
 * A node, with what it has of the stack's networks, paths and volumes. `awaited` lists the project files that have not been seen
 * there since the stack changed node.
 */
export type SurveyedHost = NodeAttributes &
  Pick<Node, 'state' | 'availability' | 'tasks'> &
  Required<Omit<StackHostSurvey, 'node' | 'awaited' | 'unenforced'>> &
  Pick<StackHostSurvey, 'awaited' | 'unenforced'> & {
    /** The cluster has this node on record for the stack. */
    readonly isStackNode?: boolean
  }

export interface ModeContext {
  readonly hosts: readonly SurveyedHost[]
  /** The stack's services as they are now, or as they were before a removal that kept the history. */
  readonly running: readonly ServiceSpec[]
  /** True if all the services in `running` have been removed. */
  readonly isDown?: boolean
  readonly volumes: readonly Pick<Volume, 'name' | 'nodeName' | 'isUnchanged' | 'namespace'>[]
}

/** The node that the cluster has on record for the stack. Undefined if there is none, or that node was removed. */
export function recordedHostOf(hosts: readonly SurveyedHost[]): SurveyedHost | undefined {
  return hosts.find(({ isStackNode }) => isStackNode)
}

/** A move leaves the old node's name in the specs, where it stands for the stack's node. That is no change for a deploy to make. */
export function asMoved(services: readonly Service[], stack: string, hosts: readonly SurveyedHost[]): readonly Service[] {
  const node = recordedHostOf(hosts)?.name
  return services.map((service) => {
    if (node === undefined || composeStackOf(service.spec) !== stack) return service
    const spec = onStackNode(service.spec, node)
    return { ...service, spec: { ...spec, labels: { ...spec.labels, [modeLabels.node]: node } } }
  })
}

export function bindsOf({ task }: ServiceSpec): readonly BindMount[] {
  return task.mounts?.filter((mount) => mount.type === 'bind') ?? []
}

/** The node's paths of the project files that the services only read. */
export function projectSourcesOf(specs: readonly ServiceSpec[]): readonly string[] {
  const inMode = specs.filter((spec) => modeOfService(spec) === 'compose')
  return inMode.flatMap((spec) => projectFilesOf(resolveServiceSpec(spec).resolved).map(({ source }) => source))
}

export function mapBinds(spec: ServiceSpec, change: (mount: BindMount) => BindMount): ServiceSpec {
  const mounts = spec.task.mounts?.map((mount) => (mount.type === 'bind' ? change(mount) : mount))
  return mounts === undefined ? spec : { ...spec, task: { ...spec.task, mounts } }
}

/** Whether the cluster has recorded which node has the data of this path. */
export function isBound(path: string, { volumes }: ModeContext): boolean {
  return volumes.some(({ name }) => namedSourceOf(name) === path.replace(/\/$/, ''))
}

export function isMounted(path: string, { running }: ModeContext): boolean {
  return running.flatMap(bindsOf).some(({ source }) => source === path)
}

/**
 * Whether Compose mode places the service on the stack's node. False if the file sets its placement, or uses a driver that only
 * some nodes may have.
 */
export function followsStack({ mode, placement = {}, task }: ServiceSpec): boolean {
  const isPlaced = Object.values(placement).some((value) => (Array.isArray(value) ? value.length > 0 : value))
  return !isPlaced && mode !== 'global' && mode?.job !== 'global' && !abilitiesOf(driverOf(task)).isAssumed
}

export function hostsFor({ task, placement }: ServiceSpec, { hosts }: Pick<ModeContext, 'hosts'>): readonly SurveyedHost[] {
  return hosts.filter(
    (host) => host.description?.drivers.includes(driverOf(task)) && meetsConstraints(host, placement?.constraints ?? []),
  )
}

/**
 * Finds the services whose replicas are members of one group, such as a replica set of MongoDB. Such software needs a majority
 * of its members, so planned stops take one at a time. A spec declares its group, or it is recognised on a routed network. Pure.
 */

import type { ServiceSpec } from '../spec/service.js'
import { stackLabel } from '../stacks/stack-label.js'
import { fillTemplates } from '../tasks/task-templates.js'
import { hasOwnAddress } from '../traffic/port.js'
import { clusteredServerOf } from './clustered-servers.js'

export const memberOverride = 'x-skein-min-running (--min-running) to 0'

const keys = new WeakMap<ServiceSpec, string | undefined>()

/**
 * Services of one namespace with the same key form a group, if they have several replicas in all, and declare it
 * or are on a routed network. Undefined for a service that is never a member.
 */
export function groupKeyOf(spec: ServiceSpec): string | undefined {
  const stack = spec.labels?.[stackLabel]
  if (spec.group !== undefined && spec.mode?.job === undefined) return `${stack ?? ''} group ${spec.group}`
  if (!keys.has(spec)) {
    const server = clusteredServerOf(spec, stack)
    const isMember = server !== undefined || (spec.mode?.job === undefined && hasIdentities(spec))
    keys.set(spec, server !== undefined && stack !== undefined ? `${stack} ${server}` : isMember ? spec.name : undefined)
  }
  return keys.get(spec)
}

/** @param specs Of one namespace. @param routed The names of its routed networks. */
export function groupsOf(specs: readonly ServiceSpec[], routed: readonly string[]): readonly (readonly ServiceSpec[])[] {
  const members = specs.filter(
    ({ task, group }) => group !== undefined || (hasOwnAddress(task) && task.networks?.some((name) => routed.includes(name))),
  )
  const all = new Set(members.flatMap((spec) => groupKeyOf(spec) ?? []))
  return [...all].map((key) => members.filter((spec) => groupKeyOf(spec) === key)).filter(hasSeveralMembers)
}

export function hasSeveralMembers(specs: readonly ServiceSpec[]): boolean {
  return specs.length > 1 || specs.some(mayHaveReplicas)
}

export function mayHaveReplicas({ mode, autoscale }: ServiceSpec): boolean {
  return mode === 'global' || (autoscale?.max ?? mode?.replicas ?? 1) > 1
}

/** True if each replica has a host name or a volume of its own. */
function hasIdentities({ task: { container, mounts = [] } }: ServiceSpec): boolean {
  const texts = [container?.hostname, ...mounts.map((mount) => (mount.type === 'tmpfs' ? undefined : mount.source))]
  return texts.some((text = '') => fillTemplates(text, { 'Task.Slot': '' }) !== text)
}

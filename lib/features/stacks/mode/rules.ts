/**
 * Defines Compose mode, in which a stack behaves as under `docker compose` instead of Swarm. Each rule rewrites a service to use
 * one of Compose's defaults, unless its file sets that option. For a stack in Swarm mode, the same rules are used to list how it
 * differs from Compose.
 */

import { isDeepStrictEqual } from 'node:util'
import type { BindMount } from '../../../model/data/mount.js'
import { isSystemPath } from '../../../model/data/storage-locations.js'
import { abilitiesOf, driverOf, isContainer } from '../../../model/nodes/driver-abilities.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack, StackPath } from '../../../model/stacks/loaded-stack.js'
import { type ComposeDifference, modeLabels, modeOfService } from '../../../model/stacks/stack-mode.js'
import { nodeConstraint } from '../../../model/stacks/stack-node.js'
import { chosenReplicas } from '../../../model/traffic/handover.js'
import type { Port } from '../../../model/traffic/port.js'
import { parsePorts } from '../../../model/traffic/short-ports.js'
import { bindsOf, followsStack, hostsFor, isBound, type ModeContext, mapBinds, type SurveyedHost } from './context.js'

/** Where a stack in Compose mode runs. */
export interface StackHost {
  /** `isCaller` means that the deploy runs on this node. `present` lists the stack's mount sources that exist there. */
  readonly host: Pick<SurveyedHost, 'name' | 'isCaller' | 'present' | 'awaited'>
  /** The stack has lost its node, and this deploy gives it another. */
  readonly isNew?: boolean
  /** The project directory on that host. */
  readonly dir?: string | undefined
  /** The label that lists the project's other files there. */
  readonly files?: string | undefined
}

interface ServiceWithPaths {
  readonly spec: ServiceSpec
  readonly paths: readonly StackPath[]
}

interface RuleContext extends StackHost {
  readonly stack: Stack
  readonly cluster: ModeContext
}

interface Rule {
  readonly topic: ComposeDifference['topic']
  readonly appliesToProcesses?: true
  /** Applies Compose's default. Absent for a difference that remains even in Compose mode. */
  translate?(member: ServiceWithPaths, context: RuleContext): Partial<ServiceWithPaths>
  /** What the difference affects. @param final The spec that the deploy writes. */
  subjects(member: ServiceWithPaths, context: RuleContext, final: ServiceSpec): readonly string[]
  readonly difference: string
}

const rules: readonly Rule[] = [
  {
    topic: 'folders',
    translate({ spec, paths }, { host, cluster }) {
      // If the service runs on the deploying machine, its project paths are mounted directly instead of uploaded (`send: false`).
      // `followsStack` is true for a service that has no placement of its own, and so runs on the stack's node.
      const isOnHost = host.isCaller && (followsStack(spec) || hostsFor(spec, cluster).every(({ name }) => name === host.name))
      // The paths of a stack that is given as text have `files`.
      return {
        paths: paths.map((each) => (isOnHost && each.target && each.files === undefined ? { send: false, ...each } : each)),
      }
    },
    subjects: ({ paths }, _, final) =>
      paths.flatMap(({ name, path }) => (bindsOf(final).some(({ source }) => source === path) ? [] : `./${name}`)),
    difference: 'containers get a copy, so your folder misses what they write, and they see your edits only after a deploy',
  },
  {
    topic: 'missing-folders',
    translate: (member, context) => ({
      spec: mapBinds(member.spec, (mount) => {
        const { createSource: _, ...plain } = mount
        return shouldCreateSource(mount, member, context) ? { ...plain, createSource: true } : plain
      }),
    }),
    subjects: (member, context) =>
      bindsOf(member.spec).flatMap((mount) =>
        !mount.createSource && shouldCreateSource(mount, member, context) ? mount.source : [],
      ),
    difference: 'a missing folder is not created, and the container does not start without it',
  },
  {
    topic: 'node',
    appliesToProcesses: true,
    translate: ({ spec }, { host }) =>
      followsStack(spec) ? { spec: { ...spec, placement: { constraints: [nodeConstraint(host.name)] } } } : {},
    subjects: ({ spec }, { stack, cluster }) => (hostsFor(spec, cluster).length > 1 ? [keyOf(spec, stack)] : []),
    difference: 'containers may run on any node',
  },
  {
    topic: 'ports',
    translate({ spec }, { cluster }) {
      if (spec.ports === undefined || mayShareNode(spec, cluster)) return {}
      const onHost = (port: Port): Port => (port.balance || port.proxyProtocol ? port : { mode: 'host', ...port })
      return { spec: { ...spec, ports: portsOf(spec).map(onHost) } }
    },
    subjects: ({ spec }) => portsOf(spec).flatMap(({ mode, published, target }) => (mode ? [] : `port ${published ?? target}`)),
    difference: "every node's proxy forwards it, so each client has a private address, and an allow list may admit outsiders",
  },
  {
    topic: 'restart',
    appliesToProcesses: true,
    translate: ({ spec }) => (spec.restart || spec.mode?.schedule ? {} : { spec: { ...spec, restart: { when: 'none' } } }),
    subjects: ({ spec }, { stack }) => (spec.mode?.job === undefined ? [keyOf(spec, stack)] : []),
    difference: 'without `restart`, a container that exits is started again, even after exit code 0',
  },
  {
    topic: 'health',
    // Only the node knows whether the image has a check, so every container gets the setting.
    translate: ({ spec, spec: { task } }) =>
      task.health?.disabled ? {} : { spec: { ...spec, task: { ...task, health: { reportOnly: true, ...task.health } } } },
    subjects: ({ spec }, { stack }) => (spec.task.health ? [keyOf(spec, stack)] : []),
    difference: 'an unhealthy container is killed; a slow start, such as a database recovery, needs a longer `start_period`',
  },
  {
    topic: 'names',
    translate({ spec, spec: { task } }, { stack }) {
      const entries = Object.entries(task.container?.aliases ?? {})
      const aliases = Object.fromEntries(
        entries.map(([network, names]) => [network, [...new Set([...names, composeName(spec, stack)])]]),
      )
      return entries.length === 0 ? {} : { spec: { ...spec, task: { ...task, container: { ...task.container, aliases } } } }
    },
    subjects: ({ spec }, { stack }) => (writtenOf(spec, stack)?.containerName ? [] : [composeName(spec, stack)]),
    difference: 'such a name does not resolve; the name of the service does',
  },
  {
    topic: 'container-name',
    subjects: ({ spec }, { stack }) => [writtenOf(spec, stack)?.containerName ?? []].flat(),
    difference: '`container_name` is only a host name, so `docker exec NAME` and apps that ask the engine for that name fail',
  },
]

export function inComposeMode(stack: Stack, cluster: ModeContext, stackHost: StackHost): Stack {
  const { host, dir, files } = stackHost
  const labels = {
    [modeLabels.mode]: 'compose',
    [modeLabels.node]: host.name,
    ...(dir && { [modeLabels.dir]: dir }),
    ...(files && { [modeLabels.files]: files }),
  }
  const members = membersOf(stack).map((input) =>
    rules
      .filter((rule) => rule.appliesToProcesses || runsInEngine(input.spec))
      .reduce((member, rule) => applied(rule, member, { ...stackHost, stack, cluster }), input),
  )
  // Label the services whose file has this very constraint, so that it is not taken for the generated one when the stack moves.
  const pinned = stack.services.filter(({ placement }) => placement?.constraints?.includes(nodeConstraint(host.name)))
  const markOf = ({ name }: ServiceSpec) => pinned.some((each) => each.name === name) && { [modeLabels.pinned]: 'true' }
  return {
    ...stack,
    services: members.map(({ spec }) => ({ ...spec, labels: { ...spec.labels, ...labels, ...markOf(spec) } })),
    paths: members.flatMap(({ paths }) => paths),
  }
}

/** @param final The specs that the deploy writes. */
export function differencesOf(stack: Stack, cluster: ModeContext, final: readonly ServiceSpec[]): readonly ComposeDifference[] {
  // Compose would run the stack on the caller's machine.
  const context = {
    stack,
    cluster,
    host: { name: '', isCaller: true, present: cluster.hosts.flatMap(({ present }) => present) },
  }
  const members = membersOf(stack).filter(({ spec }) => runsInEngine(spec))
  return rules.flatMap((rule) => {
    const affected = members.flatMap((member) => {
      const written = final.find(({ name }) => name === member.spec.name) ?? member.spec
      const differs =
        rule.translate === undefined ||
        (modeOfService(written) === 'swarm' && !isDeepStrictEqual(member, applied(rule, member, context)))
      return differs ? rule.subjects(member, context, written).map((subject) => ({ service: written.name, subject })) : []
    })
    const all = (key: 'service' | 'subject') => [...new Set(affected.map((each) => each[key]))]
    const text = `${all('subject').join(', ')}: ${rule.difference}`
    return affected.length === 0 ? [] : { topic: rule.topic, services: all('service'), text }
  })
}

export function portsOf({ ports = [] }: ServiceSpec): readonly Port[] {
  return ports.flatMap((port) => (typeof port === 'object' ? port : parsePorts(port)))
}

function applied(rule: Rule, member: ServiceWithPaths, context: RuleContext): ServiceWithPaths {
  return { ...member, ...rule.translate?.(member, context) }
}

function membersOf({ services, paths = [] }: Stack): readonly ServiceWithPaths[] {
  return services.map((spec) => ({ spec, paths: paths.filter(({ service }) => service === spec.name) }))
}

/** True for a container of the built-in Docker driver. `isAssumed` marks the drivers that are not built in. */
function runsInEngine({ task }: ServiceSpec): boolean {
  return isContainer(task) && !abilitiesOf(driverOf(task)).isAssumed
}

/**
 * Whether the mount gets `createSource`, which creates a missing source folder. For a folder that tasks write, the cluster
 * records its node, which keeps the engine from creating it twice. Any other path has no such protection, so it gets the setting
 * only if it is missing at its first use.
 */
function shouldCreateSource(mount: BindMount, { spec, paths }: ServiceWithPaths, context: RuleContext): boolean {
  const { source, target, createSource } = mount
  if (createSource === false || source.includes(':')) return false
  const isWritten = context.stack.services.flatMap(bindsOf).some((each) => each.source === source && !each.readOnly)
  const isRelative = paths.some((each) => each.target === target)
  if (isWritten && (createSource || isRelative)) return true
  // Only the short syntax implies that a missing folder is created.
  const isShort = writtenOf(spec, context.stack)?.shortMounts.includes(target)
  return isShort ? !isSystemPath(source) && isMissingAtFirstUse(source, context) : createSource === true
}

/**
 * The first of the stack's services that has used the path decides: one in Compose mode keeps its setting, and one that has run
 * in Swarm mode must have found the folder.
 */
function isMissingAtFirstUse(source: string, { cluster, host }: RuleContext): boolean {
  for (const spec of cluster.running) {
    const mount = bindsOf(spec).find((each) => each.source === source)
    if (mount === undefined) continue
    if (modeOfService(spec) === 'compose') return mount.createSource === true
    if (cluster.hosts.some(({ ran }) => ran.some(({ service }) => service === spec.name))) return false
  }
  return isBound(source, cluster) || !host.present.includes(source)
}

/** Whether two tasks of the service may run on one node at once. They could not both bind the same host port. */
function mayShareNode({ name, mode, autoscale, update }: ServiceSpec, { running }: ModeContext): boolean {
  const before = running.find((each) => each.name === name)
  // If the file sets no replica count, the service keeps the count that an operator scaled it to.
  const replicas = mode === undefined ? before && chosenReplicas(before) : mode.replicas
  return (replicas ?? 1) > 1 || autoscale !== undefined || update?.order === 'start-first' || update?.canary !== undefined
}

/** How the file wrote the service: its key, its `container_name`, and the targets of its bind mounts in the short syntax. */
function writtenOf({ name }: ServiceSpec, { written }: Stack) {
  return written?.containers.find(({ service }) => service === name)
}

function keyOf(spec: ServiceSpec, stack: Stack): string {
  return writtenOf(spec, stack)?.key ?? spec.name.slice(stack.name.length + 1)
}

function composeName(spec: ServiceSpec, stack: Stack): string {
  return `${stack.name}-${keyOf(spec, stack)}-1`
}

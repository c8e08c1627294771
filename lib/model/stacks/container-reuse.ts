/**
 * In Compose mode, a restart reuses the existing container, as Docker Compose does. The container belongs to a slot (one
 * replica), and a task is one run of it. A slot's tasks share a container if they have the same key, which is a digest of the
 * container's settings.
 */

import { digestOf, withSortedKeys } from '../data/slot-volume.js'
import { isContainer } from '../nodes/driver-abilities.js'
import { oneOffLabel, preDeployLabels } from '../spec/one-off.js'
import { resolveServiceSpec } from '../spec/resolve-service.js'
import type { ResolvedServiceSpec, ServiceSpec } from '../spec/service.js'
import { withServiceValues } from '../tasks/task-templates.js'
import { modeOfService } from './stack-mode.js'

/** With the value `false`, each task of the service gets a new container. */
export const reuseLabel = 'skein.stack.reuse-container'

/** Which containers of one service the nodes keep. @internal */
export interface ContainerRetention {
  readonly service: string
  readonly keys: readonly string[]
  /** A global service has only slot 0, because its slots are numbered anew when a node returns. */
  readonly slots: readonly RetainedSlot[]
  /** The leader's time of the last change that can have removed a key or a slot. */
  readonly changedAtMs: number
  /** Set for a service from before container reuse. After this many failed runs in a row, it gets a new container. */
  readonly failuresMax?: number
}

/** @internal */
export interface RetainedSlot {
  readonly slot: number
  /** The tasks that have not ended, and the last one that has run. */
  readonly tasks: readonly KeyedTask[]
  readonly lastRun?: { readonly node: string; readonly generation: number }
}

/** @internal */
export interface KeyedTask {
  readonly id: string
  readonly key: string
  readonly createdAtMs: number
  readonly isMeantToRun: boolean
}

/** @internal */
export interface RetentionUpdate {
  readonly set: readonly ContainerRetention[]
  /** The ids of services that were removed, or no longer reuse containers. */
  readonly drop: readonly string[]
}

const keys = new WeakMap<ResolvedServiceSpec, string | undefined>()

/**
 * Undefined if each task gets a new container. The result must never change between releases: another key deletes the files of
 * every container at its next restart.
 */
export function containerKeyOf(spec: ResolvedServiceSpec): string | undefined {
  if (modeOfService(spec) !== 'compose') return undefined
  if (!keys.has(spec)) keys.set(spec, isReusable(spec) ? digestOf(JSON.stringify(fixedPartOf(spec), canonical), 16) : undefined)
  return keys.get(spec)
}

export function shareContainers(one: ResolvedServiceSpec, other: ResolvedServiceSpec): boolean {
  return containerKeyOf(one) !== undefined && containerKeyOf(one) === containerKeyOf(other)
}

/** Whether a service can stop its tasks first to keep their containers, although its file asks for no order. */
export function mayRestartInPlace({ availability, mode, autoscale }: ServiceSpec): boolean {
  const replicas = autoscale?.min ?? (mode === 'global' ? 1 : (mode?.replicas ?? 1))
  // A budget that lets no task stop would block such a restart for good.
  return (availability?.minRunning ?? 0) < Math.max(1, replicas)
}

/** True if the change from `was` keeps the containers of a service whose other updates may start first. */
export function restartsInPlace(was: ServiceSpec, now: ServiceSpec): boolean {
  if (modeOfService(now) !== 'compose' || now.update?.order !== undefined || now.update?.canary !== undefined) return false
  return mayRestartInPlace(now) && shareContainers(resolveServiceSpec(was).resolved, resolveServiceSpec(now).resolved)
}

export function newContainerText(service: string, cause: string): string {
  return `${service} gets a new container, without the old one's files outside volumes, because ${cause}`
}

export function startFirstText(service: string): string {
  return `${newContainerText(service, 'the two overlap')}; to keep the container, set \`order: stop-first\` in \`deploy.update_config\``
}

/**
 * One-off and scheduled jobs always get a new container. So do tasks whose settings contain their own id or name, tasks that must
 * stop when their node loses contact (`selfFenceAfterMs`), and tasks with an attached caller.
 */
function isReusable({ labels, mode, task }: ResolvedServiceSpec): boolean {
  if (!isContainer(task) || labels[reuseLabel] === 'false') return false
  if (oneOffLabel in labels || preDeployLabels.service in labels || mode.schedule !== undefined) return false
  const namesTask = /\{\{\s*\.Task\.(?:ID|Name)\s*\}\}/.test(JSON.stringify([task.env, task.mounts, task.container?.hostname]))
  return !namesTask && task.selfFenceAfterMs === undefined && task.attach === undefined
}

/** Leaves out the contents of secrets, configs and writable uploads, which the node writes before each start. */
function fixedPartOf(spec: ResolvedServiceSpec): object {
  const task = withServiceValues(spec)
  return {
    ...task,
    secrets: task.secrets.map(({ id: _, ...file }) => file),
    configs: task.configs.map(({ id: _, ...file }) => file),
    mounts: task.mounts?.map((mount) => (mount.type === 'files' && mount.copy ? { ...mount, digest: undefined } : mount)),
  }
}

/** An unset field is missing, undefined or null, depending on whether its spec came from this process or from the disk. */
function canonical(key: string, value: unknown): unknown {
  return withSortedKeys(key, value ?? undefined)
}

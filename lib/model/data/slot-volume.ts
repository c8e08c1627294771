/**
 * Names and records of the volumes that skein creates for a slot (one replica, such as `web.2`): one for each VOLUME of its
 * image, and one for each anonymous volume. Users see such a volume as `/skein-image/PATH@SERVICE.SLOT`.
 *
 * A binding records which node has a volume. A retired volume is no longer in use, but is kept for a time so that it can be
 * restored.
 */

import { dayMs } from '../../base/clock.js'
import { sha256Hex } from '../../base/values/sha256.js'
import { type Scoped, scopeOf } from '../tenants/scope.js'

export const slotVolumeKinds = ['image', 'anonymous', 'compose-anonymous'] as const
export type SlotVolumeKind = (typeof slotVolumeKinds)[number]

export const bindingHoldKinds = ['none', 'transfer', 'database'] as const

/**
 * The extra fields of a binding that skein created automatically. Without them, the binding of a slot's volume is an ordinary
 * one.
 */
export interface AutomaticBinding {
  /** The id of the service. A later service of the same name gets new volumes. */
  readonly service: string
  readonly kind: SlotVolumeKind
  /**
   * Why the slot's tasks must run on the volume's node. With `none` they may run elsewhere. `transfer` lasts from the beginning
   * of a move or a restore until a task runs with the data.
   */
  readonly hold: (typeof bindingHoldKinds)[number]
  /** The ids of the task that was last given the volume, and of those that had not ended then. */
  readonly tasks: readonly string[]
  /** When a task was last given the volume. 0 for a volume that was only discovered on its node. */
  readonly usedAtMs: number
  /** For `compose-anonymous`: the digest of the task template. A task with another template gets a new volume. */
  readonly template?: string
  /** The result of the last inspection. Absent until then. */
  readonly isEmpty?: boolean
  /** Set once `hold` has been `database`. That hold ends when a deploy mounts something else at the path, but this flag stays. */
  readonly hadDatabase?: true
}

/** The extra fields in the record of a retired volume. The volume expires unless its slot may still return to it. */
export interface VolumeRetirement {
  /** The id of the service. */
  readonly service: string
  /** A single replica has started without this data. */
  readonly isMissed?: boolean
  /** It was empty at the last inspection before its node was lost. */
  readonly wasEmpty?: boolean
  /** The size of its disk, or 0 if the peer cannot see that. Absent until the volume has been measured. */
  readonly diskBytes?: number
}

export const retiredRetentionMs = 7 * dayMs
export const retiredPrefix = 'retired-'

/** The paths come from a tenant's image, and are stored in the log. Further or longer ones are neither recorded nor retired. */
export const imagePathLimits = { count: 32, chars: 512 } as const

export interface SlotVolumeName {
  /** In the container. */
  readonly path: string
  /** The name in the engine. */
  readonly volume: string
  /** The service's name, with its namespace's prefix. */
  readonly scopedService: string
  /** 0 for a global service, which has a volume on each node. */
  readonly slot: number
}

const root = '/skein-image'
const nameForm = /^\/skein-image(\/.*)\/\/([^/@]+)@([^@]+)\.(\d+)$/s
const displayNameForm = /^\/skein-image(\/.*)@([^@/]+)\.(\d{1,9})$/s

/**
 * Docker cannot rename a volume, and a slot may have two during a start-first update. So the binding's name includes the engine's
 * name, after two slashes. No bound path has those, so a bind mount cannot pass for such a volume.
 */
export function slotBindingName({ path, volume, scopedService, slot }: SlotVolumeName): string {
  return `${root}${path}//${volume}@${scopedService}.${slot}`
}

/** Undefined for any other binding. */
export function slotVolumeOf(name: string): SlotVolumeName | undefined {
  const [, path, volume = '', scopedService = '', slot] = (name.startsWith(root) && nameForm.exec(name)) || []
  return path === undefined ? undefined : { path, volume, scopedService, slot: Number(slot) }
}

export function isSlotVolume(name: string): boolean {
  return slotVolumeOf(name) !== undefined
}

/** Like `isSlotVolume`, for the name that users see. */
export function isSlotVolumeDisplayName(name: string): boolean {
  return name.startsWith(`${root}/`)
}

/** Equal for all volumes that a slot has had at one path. Any other name stays as it is. */
export function withoutEngineName(name: string): string {
  const parts = slotVolumeOf(name)
  return parts === undefined ? name : slotVolumeDisplayName(parts)
}

export function slotVolumeDisplayName({ path, scopedService, slot }: Omit<SlotVolumeName, 'volume'>): string {
  return `${root}${path}@${scopedService}.${slot}`
}

/** The binding that a restore or an import creates for a slot without a volume. Undefined if the name has another form. */
export function newSlotBinding(displayName: string, owner: Scoped): string | undefined {
  const [, path, scopedService = '', slot] = displayNameForm.exec(displayName) ?? []
  if (path === undefined || path.includes('//') || path.length > imagePathLimits.chars) return undefined
  return slotBindingName({
    path,
    volume: `${scopeOf(owner)}skein-image-${digestOf(displayName, 16)}`,
    scopedService,
    slot: Number(slot),
  })
}

/** The Docker volume name for a volume that is newly created for this task. */
export function newVolumeName(owner: Scoped, task: string, path: string): string {
  return `${scopeOf(owner)}skein-${task.replace(/[^-\w.]/g, '_')}-${digestOf(path, 8)}`
}

export function retiredIdOf(node: string, volume: string): string {
  return retiredPrefix + digestOf(`${node} ${volume}`, 10)
}

export function digestOf(text: string, chars: number): string {
  return sha256Hex(text).slice(0, chars)
}

/** A replacer for `JSON.stringify`. A spec that was read from a snapshot may have its keys in another order. */
export function withSortedKeys(_key: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
}

/** The labels by which a node finds these volumes. */
export const slotLabels = {
  /** `SERVICE.SLOT`, with the service's id. */
  slot: 'skein.slot',
  path: 'skein.slot.path',
  /** Set for an anonymous volume, which a later task does not take over merely because it is there. */
  anonymous: 'skein.slot.anonymous',
} as const

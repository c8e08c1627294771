/** All replicated state consists of rows. A row has a kind, a key and a frozen record. Apply and snapshots work on rows. */

import type { Cluster } from '../model/cluster.js'
import type { Outcome } from '../model/command.js'
import type { Config } from '../model/config.js'
import type { StoredEvent } from '../model/event.js'
import type { RegistryLogin } from '../model/image.js'
import type { Network } from '../model/network.js'
import type { Node } from '../model/node.js'
import type { Secret } from '../model/secret.js'
import type { ResolvedServiceSpec, Service } from '../model/service.js'
import type { Task } from '../model/task.js'
import type { VolumeBinding } from '../model/volume.js'
import type { LeaseRow } from './nouns/lease/tables.js'
import type { MachineRow } from './nouns/machine/tables.js'
import type { KeyValue } from './view.js'

export interface Counters {
  /** Handle of the next task; never reused. */
  readonly nextHandle: number
  /** The number of outcomes recorded so far. The next outcome goes to ring position `requests mod requestsKept`. */
  readonly requests: number
  /** Added to the log index to make a fence. Absent until a recovery or a restore. See `fences.ts`. */
  readonly fenceBase?: number
}

/** A recently applied command and its outcome. */
export interface AnsweredRequest {
  readonly id: string
  readonly outcome: Outcome
}

/** `record` is undefined where there is no such row. */
export type Row =
  | LeaseRow
  | MachineRow
  | { readonly kind: 'counters'; readonly key: ''; readonly record: Counters | undefined }
  | { readonly kind: 'cluster'; readonly key: ''; readonly record: Cluster | undefined }
  | { readonly kind: 'node'; readonly key: string; readonly record: Node | undefined }
  | { readonly kind: 'service'; readonly key: string; readonly record: Service | undefined }
  /** Key: `specKey(service, specVersion)`. */
  | { readonly kind: 'spec'; readonly key: string; readonly record: ResolvedServiceSpec | undefined }
  /** Last generation of a slot, kept after its tasks are gone. Key: `slotKey(service, slot)`. */
  | { readonly kind: 'slot'; readonly key: string; readonly record: number | undefined }
  /** Key: the task's handle. */
  | { readonly kind: 'task'; readonly key: number; readonly record: Task | undefined }
  | { readonly kind: 'kv'; readonly key: string; readonly record: KeyValue | undefined }
  /** Key: the position in the ring buffer of recent requests. */
  | { readonly kind: 'request'; readonly key: number; readonly record: AnsweredRequest | undefined }
  | { readonly kind: 'registry'; readonly key: string; readonly record: RegistryLogin | undefined }
  | { readonly kind: 'volume'; readonly key: string; readonly record: VolumeBinding | undefined }
  /** Key: the event's id. */
  | { readonly kind: 'event'; readonly key: string; readonly record: StoredEvent | undefined }
  | { readonly kind: 'secret'; readonly key: string; readonly record: Secret | undefined }
  | { readonly kind: 'config'; readonly key: string; readonly record: Config | undefined }
  | { readonly kind: 'network'; readonly key: string; readonly record: Network | undefined }

export type RowKind = Row['kind']
export type RowRef = { readonly kind: RowKind; readonly key: string | number }

/** The order of kinds in a snapshot. A kind's index is its code on disk, so add new kinds at the end. */
export const rowKinds: readonly RowKind[] = [
  'counters',
  'cluster',
  'node',
  'service',
  'spec',
  'slot',
  'task',
  'kv',
  'request',
  'secret',
  'config',
  'network',
  'registry',
  'volume',
  'event',
  'lease',
  'claim',
  'duty',
  'machine',
  'piece',
  'page',
]

export function specKey(service: string, specVersion: number): string {
  return `${service}/${specVersion}`
}

export function slotKey(service: string, slot: number): string {
  return `${service}/${slot}`
}

/** The two parts of a spec's or a slot's key. */
export function splitKey(key: string): readonly [service: string, number: number] {
  const cut = key.lastIndexOf('/')
  return [key.slice(0, cut), Number(key.slice(cut + 1))]
}

/**
 * The replicated records and limits of an app's state machines: objects that every manager keeps identical by applying the same
 * commands. Each is stored as a checkpoint (a snapshot of its state) and a tail (the commands since then). The cluster stores
 * only bytes; `features/machines` runs the app's code on them.
 */
import { defaultNamespace, type InNamespace } from '../tenants/namespace.js'

/** The limit for the `default` namespace. Every manager holds each machine's checkpoint and tail in memory. */
export const machinesMax = 64
/** An encoded command must fit in one log entry. A query and a result have the same limit. */
export const messageBytesMax = 1024 * 1024
/** The limit on one checkpoint. A manager holds up to two, and the machine itself. */
export const checkpointBytesMax = 256 * 1024 * 1024
/** A tail reaches this size only if no checkpoint can be taken. Further commands are then refused. */
export const tailBytesMax = 128 * 1024 * 1024
/** What a stored command costs besides its bytes. Without it, tiny commands would never fill a tail. */
export const commandExtraBytes = 64

/** A tail below this size is quick to replay, so a checkpoint would only add writes. */
const dueBytesMin = 256 * 1024
/** Leaves room for the commands that arrive while a large checkpoint is written. */
const dueBytesMax = tailBytesMax / 4

/** The limit for all other namespaces together. */
export const tenantsMachinesMax = 1_024

export interface MachineRecord extends InNamespace {
  /** See `machineKey`. */
  readonly name: string
  /** The log index that created the record. A machine that is removed and created again has a new id. */
  readonly id: number
  /** The log index of the last command, or `id` before the first. */
  readonly lastIndex: number
  readonly checkpoint: Checkpoint | undefined
  /** A checkpoint that is still being written, or that its leader abandoned. */
  readonly pending: Checkpoint | undefined
  /** The tail holds the commands after the checkpoint, in the pages from `firstPage` up to but excluding `endPage`. */
  readonly firstPage: number
  readonly endPage: number
  readonly tailCommands: number
  readonly tailBytes: number
  /** The version of the code that applies the tail. It changes only while the tail is empty. Absent without versions. */
  readonly version?: number
  readonly digest?: MachineDigest
}

/** A digest of the outcome of the commands after `from` up to `to`, computed by the manager that acknowledged them. */
export interface MachineDigest {
  readonly from: number
  readonly to: number
  readonly value: number
  /** The manager's name. */
  readonly by: string
}

export interface Checkpoint {
  /** Chosen by the leader for each attempt. */
  readonly id: string
  /** The state includes the commands up to this log index. */
  readonly index: number
  readonly pieces: number
  readonly sizeBytes: number
  /** The version of the code that took the snapshot. */
  readonly version?: number
}

export interface MachineCommand {
  readonly index: number
  readonly term: number
  readonly data: Uint8Array
  /** The version of the codec that encoded the command. At most the machine's. */
  readonly version?: number
}

export const machineNameMessage = 'expected 1 to 63 letters, digits, dots, dashes or underscores, the first a letter or digit'

export function isMachineName(name: unknown): name is string {
  return typeof name === 'string' && /^[a-zA-Z0-9][\w.-]{0,62}$/.test(name)
}

/** The name by which managers know a machine: `shop/ledger`, or in `default` the plain name, which has no slash. */
export function machineKey(namespace: string, name: string): string {
  return namespace === defaultNamespace ? name : `${namespace}/${name}`
}

/** The name that the app uses, and that errors show. */
export function plainName(key: string): string {
  return key.slice(key.indexOf('/') + 1)
}

/** The namespace in a machine key, or undefined for `default`. */
export function tenantOf(key: string): string | undefined {
  return key.includes('/') ? key.slice(0, key.indexOf('/')) : undefined
}

/** What counts against the quota. A pending checkpoint does not, because it replaces both parts. */
export function storedBytes({ checkpoint, tailBytes }: MachineRecord): number {
  return (checkpoint?.sizeBytes ?? 0) + tailBytes
}

/** True once the tail has outgrown the checkpoint. Checkpoints then add at most as many bytes to the log as the commands do. */
export function isCheckpointDue({ checkpoint, tailBytes }: MachineRecord): boolean {
  return tailBytes >= Math.min(Math.max(dueBytesMin, checkpoint?.sizeBytes ?? 0), dueBytesMax)
}

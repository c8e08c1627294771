/**
 * The public types and RPC declarations of an app's replicated state machines. Each manager has its own instance of a machine (a
 * "copy"), and applies the same commands to it. See docs/guides/state-machines.md, and `../define.ts` for the fields of a
 * declaration.
 */

import * as v from 'valibot'
import type { AnySnapshot, SnapshotChunks } from '../../../base/machines/snapshot-chunks.js'
import { isMachineName, machineNameMessage, messageBytesMax } from '../../../model/apps/machine.js'
import type { Call } from '../call.js'
import { defineMethod, returns } from '../define.js'
import type { List } from '../objects.js'
import { bytes } from '../schemas.js'

/** Turns commands into bytes and back. */
export interface Codec<C> {
  /**
   * A whole number from 1. Raise it with every change of what `apply` does, or of the format of commands or snapshots.
   * No copy then replays commands that another version has applied. Any other value, such as the '1.2.3' of a library's
   * object, is ignored with a warning.
   */
  readonly version?: number | string | undefined
  /** Turns a command into bytes. */
  encode(command: C): Uint8Array
  /** `version` is that of the codec that encoded the command, if it had one. It is never above this codec's. */
  decode(bytes: Uint8Array, version?: number): C
}

/** An app's in-memory state. Every manager applies the same commands `C` in the same order to its own instance. */
export interface StateMachine<C, R, Q = unknown, A = unknown, Snapshot extends AnySnapshot = SnapshotChunks> {
  /** Turns commands into the bytes of the log, and back. */
  readonly codec: Codec<C>
  /** Must be synchronous and deterministic: no clock, no randomness, no I/O. The result or the exception goes to the proposer. */
  apply(command: C, at: { readonly index: number; readonly term: number; readonly version?: number }): R
  /** Answers `Replicated.query`. Must be synchronous and leave the state unchanged. */
  query?(message: Q): A
  /** Yields the whole state, or resolves with its chunks. No command is applied until the iteration ends. */
  snapshot(): Snapshot
  /** Replaces the whole state. It receives the chunks as `snapshot` yielded them, and the version of that code. */
  restore(chunks: AsyncIterable<Uint8Array>, from?: { readonly version?: number }): Promise<void>
}

/** A state machine of any types. */
export type AnyMachine = StateMachine<unknown, unknown, unknown, unknown, AnySnapshot>

/**
 * Makes a new object for one namespace, `default` included, when a manager first needs it there. Returns undefined for a
 * namespace that does not get this machine.
 */
export type MachineMaker = (namespace: string) => AnyMachine | undefined

/** How fresh the response to a query of a state machine must be. */
export interface ReadOptions extends Call {
  /**
   * `linearizable` (default) sees every command acknowledged before the call. `lease` currently does the same.
   * `stale` asks no other manager, so it works without a quorum and may miss commands.
   */
  readonly consistency?: 'linearizable' | 'lease' | 'stale' | undefined
}

/** The handle of one state machine. It stays valid when its peer changes role. */
export interface Replicated<C, R, Q = unknown, A = unknown> {
  /**
   * Replicates a command, and resolves with the result of `apply`.
   * @throws ERR_SKEIN_MACHINE_FAILED, ERR_SKEIN_PRECONDITION (no manager has the machine in this version, or a manager is too old),
   * ERR_SKEIN_TOO_LARGE, ERR_SKEIN_NO_QUORUM, ERR_SKEIN_OUTCOME_UNKNOWN
   */
  propose(command: C, o?: Call): Promise<R>
  /**
   * Runs `look` while this manager's own copy is current and no command is being applied.
   * @throws ERR_SKEIN_PRECONDITION (not a manager), ERR_SKEIN_MACHINE_FAILED, ERR_SKEIN_NO_QUORUM, ERR_SKEIN_TIMEOUT, or what
   * `look` throws
   */
  read<T>(look: () => T, o?: ReadOptions): Promise<T>
  /**
   * Sends plain data to the `query` method of a working copy. Linearizable, and available to every peer and client.
   * @throws ERR_SKEIN_MACHINE_FAILED, ERR_SKEIN_PRECONDITION, ERR_SKEIN_INVALID_OPTION (not plain data), ERR_SKEIN_NO_QUORUM,
   * ERR_SKEIN_TIMEOUT
   */
  query(message: Q, o?: Call): Promise<A>
}

/** What the cluster stores for one machine. */
export interface MachineInfo {
  /** The name under which the machine is replicated. */
  readonly name: string
  /** The namespace that it belongs to. Absent in `default`. */
  readonly namespace?: string
  /** The log index of the last command. */
  readonly index: number
  /** The size of the last stored snapshot. */
  readonly checkpointBytes: number
  /** The commands since the checkpoint, and their size. */
  readonly tailCommands: number
  /** The size of the commands since the checkpoint. */
  readonly tailBytes: number
  /** A copy that replays checks its results up to this index against a digest. Absent until the first digest is written. */
  readonly digestIndex?: number
  /** The version of the code that applies commands now. */
  readonly version?: number
  /** The copies that differ, have stopped or cannot take a snapshot, on the managers that respond. Absent if there are none. */
  readonly faults?: readonly CopyFault[]
}

/** What is wrong with one manager's instance of a state machine. */
export interface CopyFault {
  /** The manager's name. */
  readonly manager: string
  /** The error that the manager has logged. */
  readonly message: string
}

/** Lists and removes the state machines that apps have replicated. */
export interface Machines {
  /** The machines that have received a command. */
  list(o?: Call): Promise<List<MachineInfo>>
  /**
   * Permanently deletes a state machine's state. Instances that are still running reject calls until their peers restart, unless
   * a `MachineMaker` created them.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_FORBIDDEN (a worker's key)
   */
  remove(name: string, o?: Call): Promise<void>
}

/** The members of a peer or client that put an app's own state machines on the cluster's log. */
export interface Replication {
  /**
   * Returns the handle of a state machine. On a peer it also names the machine, as the option `machines` does. On a manager it
   * resolves once the copy has caught up with that manager's log. A process that never manages may pass only the codec.
   * An object serves one namespace.
   * @throws ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_ALREADY_EXISTS (the name has another object), ERR_SKEIN_MACHINE_FAILED,
   * ERR_SKEIN_TIMEOUT, ERR_SKEIN_STOPPED
   * @example
   * let total = 0
   * const counter = await peer.replicate<number, number>('counter', {
   *   codec: { encode: (by) => Buffer.from(String(by)), decode: (bytes) => Number(Buffer.from(bytes).toString()) },
   *   apply: (by) => (total += by),
   *   snapshot: () => [Buffer.from(String(total))],
   *   async restore(chunks) {
   *     for await (const chunk of chunks) total = Number(Buffer.from(chunk).toString())
   *   },
   * })
   * console.log(await counter.propose(5))
   */
  replicate<C, R = unknown, Q = unknown, A = unknown>(
    name: string,
    machine: StateMachine<C, R, Q, A, AnySnapshot> | { readonly codec: Codec<C> },
    o?: Call,
  ): Promise<Replicated<C, R, Q, A>>
  /** Lists and removes the state machines that the cluster stores. */
  readonly machines: Machines
}

/**
 * The outcome of `apply` or `query`. A failure is returned instead of thrown, because callers would retry some errors. `words` is
 * its message.
 */
export type MachineResponse =
  /** Encoded plain data. */
  | { readonly type: 'value'; readonly data: Uint8Array }
  /** The method threw. `code` is that of the app's error. */
  | { readonly type: 'threw'; readonly words: string; readonly code?: string }
  /** The method returned a value that cannot be serialised. */
  | { readonly type: 'local'; readonly words: string }
  /** The leader's instance did not produce the result in time, or no longer has it. */
  | { readonly type: 'missing'; readonly words: string }

const name = v.custom<string>(isMachineName, machineNameMessage)
const message = v.pipe(bytes, v.maxLength(messageBytesMax))

/** @internal */
export const machineMethods = {
  /** `index` is the command's position in the log. */
  'machines.propose': defineMethod({
    params: v.strictObject({
      name,
      command: message,
      version: v.exactOptional(v.pipe(v.number(), v.safeInteger(), v.minValue(1))),
    }),
    result: returns<{ readonly index: number; readonly answer: MachineResponse }>(),
    target: ['name'],
    access: 'everybody',
    keyRole: 'coordinator',
    isQueued: true,
  }),
  /** `message` is encoded plain data. */
  'machines.query': defineMethod({
    params: v.strictObject({ name, message }),
    result: returns<MachineResponse>(),
    effect: 'read',
    access: 'everybody',
    keyRole: 'coordinator',
    isQueued: true,
  }),
  'machines.list': defineMethod({
    result: returns<List<MachineInfo>>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'coordinator',
    isList: true,
    isQueued: true,
  }),
  'machines.remove': defineMethod({
    params: v.strictObject({ name }),
    target: ['name'],
    access: 'operators',
    keyRole: 'admin',
    audit: 'changes',
    isQueued: true,
  }),
}

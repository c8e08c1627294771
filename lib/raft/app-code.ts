/**
 * Wraps the state machine, transport and listeners that an app passes to the public `Raft` class. It validates their results, and
 * records the exception that stops the member. `Raft` has no logger, so mistakes in the app's code become process warnings.
 */

import { types } from 'node:util'
import type { Clock } from '../base/clock.js'
import { isSkeinError, messageOf, SkeinError, unexpectedOption } from '../base/errors.js'
import { checkDecoded, notBytes, restoreFrom, unreadSnapshot } from '../base/machines/checks.js'
import type { AnySnapshot, SnapshotChunks } from '../base/machines/snapshot-chunks.js'
import { kindOf, rejectAsync, rejectGenerator, warnIfSlow, warnProcess } from '../base/user-code.js'
import type { RaftId } from './core/index.js'
import { claimMachine, type MachineUse, type MachineUser } from './machine-use.js'
import { captureSnapshot, type EntryPosition, type RaftTransport } from './runner/index.js'
import type { CommandMachine, StateMachine } from './typed-machine.js'

/** How long a stop waits for a running `restore`. */
const restoreStopMs = 3_000

interface Member extends MachineUser {
  readonly clock: Clock
}

export class AppCode<C, R> implements CommandMachine<R> {
  readonly #machine: StateMachine<C, R, AnySnapshot>
  readonly #member: Member
  readonly #use: MachineUse
  /** The exception that has stopped this member. */
  #failure: { readonly name: string; readonly error: unknown } | undefined
  #abandonRestore: (() => void) | undefined

  /** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
  constructor(machine: StateMachine<C, R, AnySnapshot>, member: Member) {
    requireMachine(machine)
    this.#machine = machine
    this.#member = member
    this.#use = claimMachine(machine, member)
  }

  /**
   * Also decodes the bytes, because a committed entry that cannot be decoded stops every member at every start.
   * @throws {SkeinError} ERR_SKEIN_MACHINE_FAILED, or what `encode` throws
   */
  encode(command: C): Uint8Array {
    const { codec } = this.#machine
    const encoded: unknown = codec.encode(command)
    const bytes = bytesOf(encoded)
    if (bytes === undefined) throw this.#rejection('encode', notBytes(encoded))
    try {
      checkDecoded(codec.decode(new Uint8Array(bytes)))
    } catch (cause) {
      throw this.#rejection('decode', `codec.decode failed for the result of codec.encode: ${messageOf(cause)}`, { cause })
    }
    return bytes
  }

  apply(bytes: Uint8Array, at: EntryPosition): R {
    this.#use.hasState = true
    const command = this.orStop('codec.decode', () => checkDecoded(this.#machine.codec.decode(bytes)))
    return this.orStop('stateMachine.apply', () => this.#machine.apply(command, at))
  }

  snapshot(): SnapshotChunks | Promise<SnapshotChunks> {
    return captureSnapshot(this.#machine)
  }

  async restore(chunks: AsyncGenerator<Uint8Array>): Promise<void> {
    this.#use.hasState = true
    const [name, abandoned] = ['stateMachine.restore', Promise.withResolvers<void>()]
    this.#abandonRestore = () => {
      this.#warn(`${name} has not finished, and stop() no longer waits for it`)
      abandoned.resolve()
    }
    try {
      const restored = Promise.race([restoreFrom(chunks, (all) => this.#machine.restore(all)), abandoned.promise])
      const outcome = await warnIfSlow(name, restored, this.#member.clock, (text) => this.#warn(text))
      if (outcome === 'unread') throw this.#rejection('restore', unreadSnapshot)
    } catch (error) {
      throw this.#stoppedBy(name, error)
    } finally {
      this.#abandonRestore = undefined
    }
  }

  /** Waits for the member's stop, which a `restore` that hangs must not block. */
  async awaitStop(stopping: Promise<unknown>): Promise<void> {
    await stopping.finally(this.#member.clock.after(restoreStopMs, () => this.#abandonRestore?.()))
  }

  transport(input: RaftTransport): RaftTransport {
    if (typeof input?.send !== 'function') return input // the runner refuses it
    const failing = new Set<RaftId>()
    return {
      send: (to, frame, lane) => this.orStop('transport.send', () => input.send(to, frame, lane)),
      sendSnapshotPiece: async (to, piece, signal) => {
        try {
          const response: unknown = await input.sendSnapshotPiece(to, piece, signal)
          const bytes = bytesOf(response)
          if (bytes === undefined) throw new TypeError(`expected the bytes from receiveSnapshotPiece, got ${kindOf(response)}`)
          failing.delete(to)
          return bytes
        } catch (error) {
          if (!signal.aborted && !failing.has(to))
            this.#warn(`transport.sendSnapshotPiece to member ${to} failed, and is retried: ${messageOf(error)}`)
          failing.add(to)
          throw error
        }
      },
    }
  }

  /** Calls a function whose exception stops the member. */
  orStop<T>(name: string, call: () => T): T {
    try {
      return call()
    } catch (error) {
      throw this.#stoppedBy(name, error)
    }
  }

  /** The runner advises a retry, which does not help if the app's code has stopped the member. */
  explain(error: unknown): unknown {
    if (this.#failure === undefined || !isSkeinError(error, 'ERR_SKEIN_OUTCOME_UNKNOWN')) return error
    const { name, error: cause } = this.#failure
    const message = `this peer stopped because ${name} threw: ${messageOf(cause)}. The command may be in the log. Fix ${name}, then restart the peer`
    return new SkeinError(error.code, message, error.detail, { cause })
  }

  /** Warns if the member has stopped by itself, because an app need not watch `ended`. An exception of the app has warned already. */
  reportEnd(error: unknown): void {
    if (error !== undefined && this.#failure === undefined) this.#warn(`stopped: ${messageOf(error)}`)
  }

  #stoppedBy(name: string, thrown: unknown): unknown {
    // For `ended`, a falsy value would look like a clean stop.
    const error = thrown || new Error(`${name} threw ${messageOf(thrown)}`)
    this.#failure ??= { name, error }
    this.#warn(`stopped because ${name} threw: ${messageOf(thrown)}`, thrown)
    return error
  }

  #rejection(step: 'encode' | 'decode' | 'restore', message: string, options?: ErrorOptions): SkeinError {
    return new SkeinError(
      'ERR_SKEIN_MACHINE_FAILED',
      `${message}; nothing was written`,
      { machine: this.#member.clusterId, step },
      options,
    )
  }

  #warn(message: string, error?: unknown): void {
    warnProcess(`Raft member ${this.#member.id}: ${message}`, error)
  }
}

function bytesOf(value: unknown): Uint8Array | undefined {
  if (types.isUint8Array(value)) return value
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
  return types.isAnyArrayBuffer(value) ? new Uint8Array(value) : undefined
}

/** The runner only sees the `AppCode` wrapper, so the user's machine is validated here. */
function requireMachine(machine: unknown): void {
  const { codec, apply, snapshot, restore } = fieldsOf(machine)
  const { encode, decode } = fieldsOf(codec)
  const wanted = { apply, snapshot, restore, 'codec.encode': encode, 'codec.decode': decode }
  const missing = Object.entries(wanted).find(([, value]) => typeof value !== 'function')
  if (missing !== undefined) throw unexpectedOption('stateMachine', machine, `an object with a function ${missing[0]}`)
  rejectAsync('stateMachine.codec', { encode, decode }, ['encode', 'decode'])
  rejectAsync('stateMachine', { apply }, ['apply'])
  rejectGenerator('stateMachine.apply', apply)
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {}
}

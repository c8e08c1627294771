/**
 * The encryption layer between Raft and the store. Raft handles only ciphertext, and the store sees only plaintext. Older
 * unencrypted commands and snapshots pass through, because they never begin with the marker byte of sealed data.
 */

import { isSealed, type LogSealing, type RecordSealer } from '../../../protocol/security/index.js'
import type { EntryPosition, StateMachine } from '../../../raft/runner/index.js'

/** Wraps a state machine that works on plaintext. */
export class EncryptedMachine implements StateMachine {
  readonly #machine: StateMachine
  readonly #log: LogSealing
  readonly #snapshots: RecordSealer

  constructor(machine: StateMachine, log: LogSealing, snapshots: RecordSealer) {
    this.#machine = machine
    this.#log = log
    this.#snapshots = snapshots
  }

  get appliedIndex(): number {
    return this.#machine.appliedIndex
  }

  get reachedIndex(): number | undefined {
    return this.#machine.reachedIndex
  }

  get isMidBatch(): boolean {
    return this.#log.isMidBatch(this.appliedIndex)
  }

  /** @throws {SkeinError} ERR_SKEIN_CORRUPT, which stops only this peer */
  apply(data: Uint8Array, at: EntryPosition): unknown {
    return this.#machine.apply(this.#log.open(data, at.index, at.term), at)
  }

  applied(index: number): void {
    this.#machine.applied(index)
  }

  snapshot(): AsyncIterable<Uint8Array> {
    return sealEach(this.#machine.snapshot(), this.#snapshots) // captured before this returns
  }

  restore(chunks: AsyncIterable<Uint8Array>, at: EntryPosition): Promise<void> {
    return this.#machine.restore(openEach(chunks, this.#snapshots, at.index), at)
  }

  install(read: () => AsyncIterable<Uint8Array>, at: EntryPosition): Promise<void> {
    return this.#machine.install?.(() => openEach(read(), this.#snapshots, at.index), at) ?? this.restore(read(), at)
  }
}

/** Encrypts each chunk of a snapshot, bound to its position. */
export async function* sealEach(
  chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  sealer: RecordSealer,
): AsyncGenerator<Uint8Array> {
  let number = 0
  for await (const chunk of chunks) yield sealer.seal(chunk, positionOf(number++))
}

/** The first chunk decides whether the snapshot is encrypted. Later plaintext chunks may begin with any byte. */
async function* openEach(chunks: AsyncIterable<Uint8Array>, sealer: RecordSealer, index: number): AsyncGenerator<Uint8Array> {
  let number = 0
  let areSealed = false
  for await (const chunk of chunks) {
    if (number === 0) areSealed = isSealed(chunk)
    yield areSealed ? sealer.open(chunk, `chunk ${number} of the snapshot at ${index}`, positionOf(number)) : chunk
    number++
  }
}

/** The associated data for a chunk. A chunk that is out of order fails to decrypt. */
function positionOf(number: number): Uint8Array {
  const position = Buffer.alloc(4)
  position.writeUInt32BE(number)
  return position
}

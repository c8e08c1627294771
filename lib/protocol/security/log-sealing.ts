import { isSealed, RecordSealer, type RecordSealing } from './record-sealer.js'

/** Encrypts Raft log commands at rest. Unsealed commands in older logs pass through unchanged. */
export class LogSealing {
  readonly #sealer: RecordSealer
  /** Commands that this manager sealed and has not applied yet. A leader need not decrypt its own proposals. */
  readonly #proposed = new WeakMap<Uint8Array, Uint8Array>()

  constructor(sealing: RecordSealing) {
    this.#sealer = new RecordSealer('raft log', sealing)
  }

  seal(command: Uint8Array): Uint8Array {
    const sealed = this.#sealer.seal(command)
    this.#proposed.set(sealed, command)
    return sealed
  }

  /** @param index The entry's log index. @throws {SkeinError} ERR_SKEIN_CORRUPT */
  open(data: Uint8Array, index: number): Uint8Array {
    const own = this.#proposed.get(data)
    if (own !== undefined) {
      this.#proposed.delete(data)
      return own
    }
    return isSealed(data) ? this.#sealer.open(data, `entry ${index} of the raft log`) : data
  }
}

import { isSealed, RecordSealer, type RecordSealing } from './record-sealer.js'

/** Encrypts Raft log commands at rest. Unsealed commands in older logs pass through unchanged. */
export class LogSealing {
  readonly #sealer: RecordSealer

  constructor(sealing: RecordSealing) {
    this.#sealer = new RecordSealer('raft log', sealing)
  }

  seal(command: Uint8Array): Uint8Array {
    return this.#sealer.seal(command)
  }

  /** @param index The entry's log index. @throws {SkeinError} ERR_SKEIN_CORRUPT */
  open(data: Uint8Array, index: number): Uint8Array {
    return isSealed(data) ? this.#sealer.open(data, `entry ${index} of the raft log`) : data
  }
}

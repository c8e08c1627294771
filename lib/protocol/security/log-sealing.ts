/**
 * Encrypts Raft log commands at rest. Unsealed commands in older logs pass through unchanged.
 *
 * Setting up a cipher costs more than applying a small command, so commands that are proposed together can be sealed together:
 *
 *     first entry: sealed(u8 0xc1 | (u32 length | command)…)      each further entry: u8 0xc1
 *
 * Every command keeps an entry of its own, and takes effect only when that entry is applied. A new leader may cut a batch short.
 */
import { SkeinError } from '../../base/errors.js'
import { isSealed, RecordSealer, type RecordSealing, sealMark } from './record-sealer.js'

const continuation = Buffer.alloc(1, sealMark)
const lengthBytes = 4

/** Whether the entry's command is stored in an earlier entry. */
export function isContinuation(data: Uint8Array): boolean {
  return data.length === 1 && data[0] === sealMark
}

export class LogSealing {
  readonly #sealer: RecordSealer
  /** Commands that this manager sealed and has not applied yet. A leader need not decrypt its own proposals. */
  readonly #proposed = new WeakMap<Uint8Array, readonly Uint8Array[]>()
  /** The entry that was opened last, and the commands of the entries that continue it. */
  #last = { index: 0, term: 0, rest: [] as Uint8Array[] }

  constructor(sealing: RecordSealing) {
    this.#sealer = new RecordSealer('raft log', sealing)
  }

  seal(command: Uint8Array): Uint8Array {
    return this.#sealAs([command], command)
  }

  /** One entry for each command. They must enter the log together, and in this order. */
  sealBatch(commands: readonly Uint8Array[]): Uint8Array[] {
    if (commands.length === 1) return commands.map((command) => this.seal(command))
    return commands.map((_, at) => (at === 0 ? this.#sealAs(commands, joined(commands)) : continuation))
  }

  /**
   * Returns the decrypted command of one entry. Call this in the order of the log.
   * @throws {SkeinError} ERR_SKEIN_CORRUPT
   */
  open(data: Uint8Array, index: number, term = 0): Uint8Array {
    if (!isContinuation(data)) this.#last = { index, term, rest: this.#commandsIn(data, index).toReversed() }
    else if (this.isMidBatch(index - 1) && term === this.#last.term) this.#last.index = index
    else {
      const message = `entry ${index} of the raft log continues a batch whose start is missing; remove the directory and join again as a new node`
      throw new SkeinError('ERR_SKEIN_CORRUPT', message, { file: `entry ${index} of the raft log` })
    }
    return this.#last.rest.pop() as Uint8Array
  }

  /** Whether the entry after `index` may need an earlier entry. */
  isMidBatch(index: number): boolean {
    return index === this.#last.index && this.#last.rest.length > 0
  }

  #sealAs(commands: readonly Uint8Array[], plain: Uint8Array): Uint8Array {
    const sealed = this.#sealer.seal(plain)
    this.#proposed.set(sealed, commands)
    return sealed
  }

  #commandsIn(data: Uint8Array, index: number): readonly Uint8Array[] {
    const own = this.#proposed.get(data)
    if (own !== undefined) {
      this.#proposed.delete(data)
      return own
    }
    const plain = isSealed(data) ? this.#sealer.open(data, `entry ${index} of the raft log`) : data
    return plain[0] === sealMark ? split(plain) : [plain]
  }
}

function joined(commands: readonly Uint8Array[]): Uint8Array {
  const buffer = Buffer.allocUnsafe(commands.reduce((sum, { length }) => sum + lengthBytes + length, 1))
  let at = buffer.writeUInt8(sealMark)
  for (const command of commands) {
    at = buffer.writeUInt32BE(command.length, at)
    buffer.set(command, at)
    at += command.length
  }
  return buffer
}

/** The cipher has authenticated these bytes, so the lengths are those that `joined` wrote. */
function split({ buffer, byteOffset, length }: Uint8Array): Uint8Array[] {
  const view = new DataView(buffer, byteOffset, length)
  const commands: Uint8Array[] = []
  for (let at = 1; at < length;) {
    const sizeBytes = view.getUint32(at)
    commands.push(new Uint8Array(buffer, byteOffset + at + lengthBytes, sizeBytes))
    at += lengthBytes + sizeBytes
  }
  return commands
}

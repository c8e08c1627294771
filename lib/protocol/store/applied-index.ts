/**
 * Records on disk how far a manager has applied its log. The tables themselves are rebuilt from snapshot and log at each start.
 * The marker is written late and not synced, so it is never ahead of the log. A log that ends before the recorded index has lost
 * entries.
 */

import type { Clock } from '../../base/clock.js'
import { isSkeinError } from '../../base/errors.js'
import { makeKey } from '../../base/storage/keyspace.js'
import type { Storage } from '../../base/storage/storage.js'
import { decode, encode } from '../../base/wire/codec.js'
import { array, natural, read } from '../../base/wire/decode.js'
import { forgetTables, tablesRoot } from './forget-tables.js'

const key = makeKey(tablesRoot, 'noted')
/** Updates within this time share one write. */
const writeDelayMs = 50
const markerBytesMax = 64

export class AppliedIndexMarker {
  readonly #storage: Storage
  readonly #clock: Clock
  readonly #ended = Promise.withResolvers<unknown>()
  /** The index recorded before this process started, or 0 if there is no readable marker. */
  readonly foundIndex: number
  #index: number
  #writtenIndex: number
  #cancelTimer: (() => void) | undefined
  #writing: Promise<void> = Promise.resolve()
  #isOver = false

  private constructor(storage: Storage, clock: Clock, foundIndex: number) {
    this.#storage = storage
    this.#clock = clock
    this.foundIndex = foundIndex
    this.#index = foundIndex
    this.#writtenIndex = foundIndex
  }

  /** Also deletes the table rows that earlier releases stored here. @throws {SkeinError} ERR_SKEIN_STORAGE, ERR_SKEIN_STOPPED */
  static async open(storage: Storage, clock: Clock): Promise<AppliedIndexMarker> {
    const stored = await storage.get(key)
    await forgetTables(storage, key)
    return new AppliedIndexMarker(storage, clock, stored === undefined ? 0 : indexIn(stored))
  }

  /** Resolves to undefined after `close`, or to the error of a failed write, which stops all writing. Never rejects. */
  get ended(): Promise<unknown> {
    return this.#ended.promise
  }

  reached(index: number): void {
    this.#index = Math.max(index, this.#index)
    if (this.#isOver || this.#index === this.#writtenIndex) return
    if (this.#cancelTimer !== undefined) return
    this.#cancelTimer = this.#clock.after(writeDelayMs, () => this.#write())
  }

  /** Writes the pending index. Idempotent. The caller owns the storage and closes it. */
  async close(): Promise<void> {
    this.#cancelTimer?.()
    this.#write()
    await this.#writing
    this.#isOver = true
    this.#ended.resolve(undefined)
  }

  #write(): void {
    this.#cancelTimer = undefined
    this.#writing = this.#writing.then(async () => {
      const index = this.#index
      if (this.#isOver || index === this.#writtenIndex) return
      this.#writtenIndex = index
      try {
        // Store the index twice to detect damage. A corrupted, higher index would make an intact log look truncated.
        await this.#storage.batch([{ type: 'put', key, value: encode([index, index]) }], { sync: false })
      } catch (error) {
        this.#isOver = true
        this.#ended.resolve(error)
      }
    })
  }
}

function indexIn(stored: Uint8Array): number {
  try {
    const [one, other] = read(array(natural), decode(stored, markerBytesMax), 'noted')
    return one !== undefined && one === other ? one : 0
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_BAD_MESSAGE')) return 0
    throw error
  }
}

/** Buffers the progress and log lines of one attempt at a queue job, in the worker, until the leader confirms them. Pure. */
import { inspect } from 'node:util'
import { type InvalidData, packData } from '../../../base/wire/app-data.js'
import { LogTail, lineOverheadBytes, logBytesMax, progressBytesMax } from '../../../model/apps/job-activity.js'
import type { ActivityUpdate } from '../../../protocol/contract/apps/queues.js'
import type { RequestWeight } from '../input.js'

const cutMark = '…'
/** The 3 bytes allow for the replacement character that results if truncation splits a character. */
const lineBytesMax = logBytesMax - lineOverheadBytes - Buffer.byteLength(cutMark) - 3

export class AttemptActivity {
  readonly #id: string
  readonly #turn: string
  readonly #unconfirmed = new LogTail()
  #progress: Uint8Array = new Uint8Array()
  #updates = 0
  #confirmedUpdates = 0
  #logged = 0

  /**
   * @param id The job's id.
   * @param turn The id of the request in which the worker took the job. It identifies this attempt.
   */
  constructor(id: string, turn: string) {
    this.#id = id
    this.#turn = turn
  }

  get hasUpdates(): boolean {
    return this.#updates > this.#confirmedUpdates || this.#unconfirmed.lines.length > 0
  }

  /** Returns why the value is refused. */
  setProgress(value: unknown): InvalidData | undefined {
    const packed = packData(value, 'progress', progressBytesMax)
    if ('message' in packed) return packed
    this.#progress = packed
    this.#updates++
    return undefined
  }

  log(line: unknown): void {
    const text = typeof line === 'string' ? line : inspect(line)
    const bytes = Buffer.from(text.slice(0, logBytesMax))
    this.#unconfirmed.push(bytes.length > lineBytesMax ? bytes.toString('utf8', 0, lineBytesMax) + cutMark : bytes.toString())
    this.#logged++
  }

  /** All that is not confirmed, so that no update depends on an earlier one. */
  unconfirmed(): RequestWeight & { readonly update: ActivityUpdate } {
    const [id, turn, { lines, sizeBytes }] = [this.#id, this.#turn, this.#unconfirmed]
    const progress = this.#updates > this.#confirmedUpdates ? this.#progress : undefined
    const update = { id, turn, ...(progress && { progress }), updates: this.#updates, lines: [...lines], logged: this.#logged }
    return { update, items: 1 + lines.length, bytes: 3 * id.length + (progress?.length ?? 0) + sizeBytes }
  }

  confirm({ progress, updates, logged }: ActivityUpdate): void {
    if (progress !== undefined) this.#confirmedUpdates = updates
    while (this.#unconfirmed.lines.length > this.#logged - logged) this.#unconfirmed.shift()
  }

  /** Call after a change of leader, because progress is kept only in the leader's memory. */
  resendProgress(): void {
    this.#confirmedUpdates = 0
  }
}

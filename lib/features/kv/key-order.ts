/**
 * Keeps the order of one process's writes to one key. A write may be delayed on its way, by the wait for a lease or by a retry
 * after a change of leader, so a later write to its key waits for it. Writes to other keys do not.
 *
 * The writes that have queued for a key are sent together, so a busy key costs no round trip for each write. Only retries can
 * reorder such a group. The newest write of its kind is held back, so that it takes effect last even then.
 */

import { whenAborted } from '../../base/async/abort.js'
import type { Clock } from '../../base/clock.js'
import { abortedError, SkeinError } from '../../base/errors.js'
import type { CallHead } from '../../protocol/contract/call.js'

/** Writes of one kind take the same path, and may be in flight together. Increments commute, so they never wait for each other. */
export type WriteKind = 'plain' | 'ephemeral' | 'increment' | 'touch'

/** The unfinished writes of one key. */
interface Lane {
  readonly key: string
  /** The kind of the writes in flight. */
  kind: WriteKind
  inFlight: number
  /** Most keys never have a waiting write, and get no set. */
  waiting: Set<Waiting> | undefined
}

interface Waiting {
  readonly lanes: readonly Lane[]
  readonly kind: WriteKind
  start(): void
}

const newLane = (key: string): Lane => ({ key, kind: 'plain', inFlight: 0, waiting: undefined })

export class KeyOrder {
  readonly #clock: Clock
  readonly #lanes = new Map<string, Lane>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Calls `send` with the rest of the deadline: at once, unless an earlier write to one of the keys is unfinished.
   * @throws {SkeinError} ERR_SKEIN_TIMEOUT or ERR_SKEIN_ABORTED if it was never sent
   */
  write<T>(keys: readonly string[], kind: WriteKind, head: CallHead, send: (head: CallHead) => Promise<T>): Promise<T> {
    const lanes = (keys.length === 1 ? keys : [...new Set(keys)]).map((key) => this.#laneOf(key))
    const isFree = (lane: Lane): boolean =>
      !lane.waiting?.size && (lane.inFlight === 0 || (kind === 'increment' && lane.kind === kind))
    return lanes.every(isFree) ? this.#send(lanes, kind, head, send) : this.#sendLater(lanes, kind, head, send)
  }

  #laneOf(key: string): Lane {
    return this.#lanes.getOrInsertComputed(key, newLane)
  }

  async #send<T>(lanes: readonly Lane[], kind: WriteKind, head: CallHead, send: (head: CallHead) => Promise<T>): Promise<T> {
    for (const lane of lanes) {
      lane.kind = kind
      lane.inFlight++
    }
    try {
      return await send(head)
    } finally {
      for (const lane of lanes) lane.inFlight--
      this.#release(lanes)
    }
  }

  #sendLater<T>(lanes: readonly Lane[], kind: WriteKind, head: CallHead, send: (head: CallHead) => Promise<T>): Promise<T> {
    const { deadlineMs, signal } = head
    const endMs = this.#clock.now() + deadlineMs
    return new Promise((resolve, reject) => {
      let unlisten: (() => void) | undefined
      const leave = (): void => {
        cancel()
        unlisten?.()
        for (const lane of lanes) lane.waiting?.delete(write)
      }
      const fail = (error: SkeinError): void => {
        leave()
        reject(error)
        this.#release(lanes)
      }
      const start = (): void => {
        leave()
        // Only writes with similar deadlines are batched, so the rest is rounded down to hundredths of the deadline.
        const restMs = Math.floor((100 * (endMs - this.#clock.now())) / deadlineMs) * (deadlineMs / 100)
        const rest = Number.isFinite(deadlineMs) ? { ...head, deadlineMs: Math.max(1, Math.floor(restMs)) } : head
        this.#send(lanes, kind, rest, send).then(resolve, reject)
      }
      const write = { lanes, kind, start }
      for (const lane of lanes) lane.waiting = (lane.waiting ?? new Set()).add(write)
      const cancel = this.#clock.after(deadlineMs, () => {
        const message = `an earlier write to the same key did not finish within ${deadlineMs} ms; this one was not sent`
        fail(new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'earlier write', timeoutMs: deadlineMs }))
      })
      unlisten = whenAborted(signal, () => fail(abortedError('write', 'a write of a key was aborted by its caller')))
    })
  }

  /** Sends the next group of each lane that has become idle. */
  #release(lanes: readonly Lane[]): void {
    for (const lane of lanes) {
      if (lane.inFlight > 0) continue
      if (lane.waiting?.size) this.#sendGroup(lane.waiting)
      else this.#lanes.delete(lane.key)
    }
  }

  #sendGroup(waiting: ReadonlySet<Waiting>): void {
    const opened = new Set<Lane>()
    for (const write of waiting) {
      const joinsGroup = (lane: Lane): boolean =>
        opened.has(lane) && lane.kind === write.kind && (write.kind === 'increment' || secondOf(lane)?.kind === write.kind)
      const isNext = (lane: Lane): boolean => lane.waiting?.values().next().value === write
      if (!write.lanes.every((lane) => isNext(lane) && (lane.inFlight === 0 || joinsGroup(lane)))) return
      for (const lane of write.lanes) opened.add(lane)
      write.start()
    }
  }
}

function secondOf({ waiting }: Lane): Waiting | undefined {
  return waiting?.values().drop(1).next().value
}

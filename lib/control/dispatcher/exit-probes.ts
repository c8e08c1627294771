/** Dials nodes whose link has ended, to check whether their process is gone. A broken link alone does not prove that. */
import type { Clock } from '../../base/clock.js'

/** The result of dialling a node. Only `refused` shows that no process is listening. */
export type DialResult = 'accepting' | 'refused' | 'silent' | 'local'

export interface ExitProbesDeps {
  readonly clock: Clock
  /** Connects and hangs up; never rejects. */
  dial(address: string): Promise<DialResult>
  /** Where the node listens; undefined or '' when that is not known. */
  address(node: string): string | undefined
  /** Called when the node's host refuses the connection. */
  refused(node: string): void
}

/** The most dials per broken link. One is not enough, because a dying process closes its links just before its listening port. */
const attemptsMax = 3
/** The most concurrent dials. A failed switch can end a thousand links at once. */
const dialsMax = 64

/** Runs at most one check per node, so the number of nodes bounds the queue. */
export class ExitProbes {
  readonly #deps: ExitProbesDeps
  /** The nodes being checked, each with a function that cancels its timer. */
  readonly #pending = new Map<string, () => void>()
  readonly #queue: (() => void)[] = []
  #dialling = 0

  constructor(deps: ExitProbesDeps) {
    this.#deps = deps
  }

  /** Dials the node after `delayMs`, and again while the connection is accepted, up to `attemptsMax` times. */
  confirm(node: string, delayMs: number): void {
    if (!this.#pending.has(node)) this.#later(node, delayMs, 1)
  }

  /** Cancels the check, because the node has made contact or was forgotten. */
  drop(node: string): void {
    this.#pending.get(node)?.()
    this.#pending.delete(node)
  }

  end(): void {
    for (const cancel of this.#pending.values()) cancel()
    this.#pending.clear()
    this.#queue.length = 0
  }

  #later(node: string, delayMs: number, nth: number): void {
    const cancel = this.#deps.clock.after(delayMs, () => {
      this.#queue.push(() => void this.#dial(node, mine, delayMs, nth))
      this.#next()
    })
    const mine = (): void => cancel()
    this.#pending.set(node, mine)
  }

  #next(): void {
    while (this.#dialling < dialsMax) {
      const dial = this.#queue.shift()
      if (dial === undefined) return
      dial()
    }
  }

  async #dial(node: string, mine: () => void, delayMs: number, nth: number): Promise<void> {
    const address = this.#deps.address(node)
    if (this.#pending.get(node) !== mine) return
    if (address === undefined || address === '') return void this.#pending.delete(node)
    this.#dialling++
    const found = await this.#deps.dial(address)
    this.#dialling--
    this.#next()
    if (this.#pending.get(node) !== mine) return
    this.#pending.delete(node)
    if (found === 'refused') this.#deps.refused(node)
    else if (found === 'accepting' && nth < attemptsMax) this.#later(node, delayMs, nth + 1)
  }
}

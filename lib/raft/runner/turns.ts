/** Every so many turns one waits for the event loop. A transport and a disk in memory could otherwise starve all timers. */
const earlyInARowMax = 15

/** Schedules the runner's next turn. Requests before that turn share it. */
export class Turns {
  readonly #take: () => void
  #immediate: NodeJS.Immediate | undefined
  #isEarly = false
  #earlyInARow = 0

  constructor(take: () => void) {
    this.#take = take
  }

  /** After the poll phase, so that messages from several sockets share frames, writes and syncs. */
  afterPoll(): void {
    if (!this.#isEarly) this.#immediate ??= setImmediate(this.#takeAfterPoll)
  }

  /** At the end of this tick. A lone write has nothing to share, and waiting for the poll phase adds a twentieth to its time. */
  early(): void {
    if (this.#isEarly || this.#immediate !== undefined || this.#earlyInARow >= earlyInARowMax) {
      this.afterPoll()
      return
    }
    this.#isEarly = true
    this.#earlyInARow++
    process.nextTick(this.#takeEarly)
  }

  cancel(): void {
    clearImmediate(this.#immediate)
    this.#immediate = undefined
    this.#isEarly = false
  }

  readonly #takeAfterPoll = (): void => {
    this.#immediate = undefined
    this.#earlyInARow = 0
    this.#take()
  }

  readonly #takeEarly = (): void => {
    if (!this.#isEarly) return
    this.#isEarly = false
    this.#take()
  }
}

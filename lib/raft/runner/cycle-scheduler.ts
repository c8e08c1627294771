import { realTimers } from '../../base/timers.js'

/**
 * Schedules the Raft runner's next cycle, in which it carries out the core's pending writes, sends and applies. All requests made
 * before that cycle share it.
 */
export class CycleScheduler {
  readonly #runCycle: () => void
  #immediate: NodeJS.Immediate | undefined

  constructor(runCycle: () => void) {
    this.#runCycle = runCycle
  }

  /** Runs a cycle after the event loop's poll phase, so that messages from several sockets share frames, writes and syncs. */
  afterPoll(): void {
    this.#immediate ??= realTimers.setImmediate(this.#runAfterPoll)
  }

  cancel(): void {
    realTimers.clearImmediate(this.#immediate)
    this.#immediate = undefined
  }

  readonly #runAfterPoll = (): void => {
    this.#immediate = undefined
    this.#runCycle()
  }
}

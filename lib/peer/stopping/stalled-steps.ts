/**
 * Keeps a hung disk from blocking a peer's stop, so that its tasks still move to other nodes. The process itself has to wait for
 * the disk: not even SIGKILL ends a thread that is in an uninterruptible write.
 */
import type { Clock } from '../../base/clock.js'
import type { Logger } from '../../base/logger.js'

/** On a stalled disk, each step still gets this long for its other work, such as a call to the leader. */
const stepMs = 5_000

export class StalledSteps {
  readonly #clock: Clock
  readonly #logger: Pick<Logger, 'warn'>
  readonly #isStalled: () => boolean
  readonly #background: Promise<void>[] = []

  constructor(clock: Clock, logger: Pick<Logger, 'warn'>, isStalled: () => boolean) {
    this.#clock = clock
    this.#logger = logger
    this.#isStalled = isStalled
  }

  /** Waits for a step of the stop. If the disk is stalled, the step continues in the background. */
  async wait(step: Promise<void> | undefined): Promise<void> {
    if (step === undefined) return
    const stalled = Promise.withResolvers<void>()
    const cancel = this.#clock.every(stepMs, () => {
      if (!this.#isStalled()) return
      if (this.#background.length === 0)
        this.#logger.warn({}, 'the disk takes no writes: the stop continues, but can finish only when the disk recovers')
      this.#background.push(step)
      stalled.resolve()
    })
    await Promise.race([step, stalled.promise]).finally(cancel)
  }

  /** Resolves when the steps in the background have ended. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#background)
  }
}

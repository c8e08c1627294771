import { isSkeinError, messageOf } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import type { DrainWishes } from './drain-node.js'

export interface UndrainingWorld extends Pick<DrainWishes, 'node' | 'nodes' | 'clock' | 'logger'> {
  /** It is taken back, or that is an operator's to do: nothing is left to do here. */
  done(): Promise<void>
}

const againMs = 5_000

/** Lets a node take tasks again that was drained only to stop: also if no manager can record it as it starts. */
export class Undraining {
  readonly #world: UndrainingWorld
  readonly #stopping = new AbortController()
  #work: Promise<void> = Promise.resolve()
  #isActivated = false

  constructor(world: UndrainingWorld) {
    this.#world = world
  }

  /** Resolves after the first try. */
  async start(): Promise<void> {
    if (!(await this.#try())) this.#work = this.#tryAgain()
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#work
  }

  async #tryAgain(): Promise<void> {
    const { signal } = this.#stopping
    do await pause(this.#world.clock, againMs, signal)
    while (!signal.aborted && !(await this.#try()))
  }

  /** Also if it seems to be active: a drain whose answer was lost may still be on its way. An operator's word, from before or since, stays. */
  async #activate(): Promise<void> {
    const { node, nodes, logger } = this.#world
    try {
      await nodes.activate(node, { signal: this.#stopping.signal })
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_FORBIDDEN') || error.detail.role !== 'worker') throw error
      logger.warn(
        { error: messageOf(error) },
        'this node was drained to stop it; an operator has drained or paused it too, and has to activate it',
      )
    }
  }

  /** Never rejects. */
  async #try(): Promise<boolean> {
    const { logger, done } = this.#world
    const { signal } = this.#stopping
    try {
      if (!this.#isActivated) await this.#activate()
      this.#isActivated = true // the disk may be full for long, and the app have said something since
      await done()
      return true
    } catch (error) {
      if (!signal.aborted)
        logger.warn({ error: messageOf(error) }, 'this node was drained to stop it, and is still; trying again to activate it')
      return false
    }
  }
}

import { isSkeinError, messageOf } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import type { DrainOptions } from './drain-node.js'

export interface NodeReactivatorDeps extends Pick<DrainOptions, 'node' | 'nodes' | 'clock' | 'logger'> {
  /** Called once the drain is undone, or turns out to need an operator. */
  done(): Promise<void>
}

const retryMs = 5_000

/** Reactivates a node that drained itself in order to stop. Retries in the background if the write fails at startup. */
export class NodeReactivator {
  readonly #deps: NodeReactivatorDeps
  readonly #stopping = new AbortController()
  #work: Promise<void> = Promise.resolve()
  #isActivated = false

  constructor(deps: NodeReactivatorDeps) {
    this.#deps = deps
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
    do await pause(this.#deps.clock, retryMs, signal)
    while (!signal.aborted && !(await this.#try()))
  }

  /**
   * Activates even a node that appears active, since an unanswered drain may still commit. An operator's drain or pause stays.
   */
  async #activate(): Promise<void> {
    const { node, nodes, logger } = this.#deps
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
    const { logger, done } = this.#deps
    const { signal } = this.#stopping
    try {
      if (!this.#isActivated) await this.#activate()
      this.#isActivated = true // activate only once: the app may drain the node while a full disk keeps `done` failing
      await done()
      return true
    } catch (error) {
      if (!signal.aborted)
        logger.warn(
          { error: messageOf(error) },
          'this node was drained to stop it, and is still drained; trying again to activate it',
        )
      return false
    }
  }
}

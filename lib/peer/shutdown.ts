import { messageOf, SkeinError } from '../base/errors.js'
import type { Logger } from '../base/logger.js'

/** Ends the parts of a peer, each once; one that cannot be ended is said, and keeps no other from ending. */
export class Closing {
  readonly #logger: Logger
  readonly #ended = new Set<string>()

  constructor(logger: Logger) {
    this.#logger = logger
  }

  /** @param act undefined for a part that is not there (yet). */
  async end(what: string, act: (() => Promise<void>) | undefined): Promise<void> {
    if (act === undefined || this.#ended.has(what)) return
    this.#ended.add(what)
    try {
      await act()
    } catch (error) {
      this.#logger.error({ what, error: messageOf(error) }, 'did not close cleanly')
    }
  }
}

/** What a start that failed rejects with. Where its caller aborted it, how that showed depends on the moment, and is only the cause. */
export function startFailure(error: unknown, signal: AbortSignal | undefined): unknown {
  if (signal?.aborted !== true) return error
  return new SkeinError('ERR_SKEIN_ABORTED', 'the start of the peer was aborted', { what: 'createPeer' }, { cause: error })
}

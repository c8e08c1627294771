/** Code of the app that runs inside a peer: its listeners and its logger. What it throws is told to the app's developer and harms nothing here. */
import { EventEmitter } from 'node:events'
import { messageOf } from '../base/errors.js'
import type { Logger } from '../base/logger.js'
import type { PeerEvents } from './types.js'

export class AppEvents extends EventEmitter<PeerEvents> {
  /** Never throws: it is called in the middle of raft's own work, and every manager of a cluster may run the same app. */
  tell(event: keyof PeerEvents, news: PeerEvents[typeof event][0]): void {
    try {
      this.emit(event, news)
    } catch (error) {
      warn(`a listener for '${event}' threw: ${messageOf(error)}`, error)
    }
  }
}

/** Goes on where the app's logger throws. */
export function guarded(logger: Logger): Logger {
  let isTold = false
  const to =
    (level: keyof Logger) =>
    (o: object, msg: string): void => {
      try {
        logger[level](o, msg)
      } catch (error) {
        if (!isTold) warn(`the logger threw at ${level} "${msg}": ${messageOf(error)}`, error)
        isTold = true
      }
    }
  return { debug: to('debug'), info: to('info'), warn: to('warn'), error: to('error') }
}

/** To stderr, where the app's own crash would have been seen. */
function warn(words: string, error: unknown): void {
  process.emitWarning(words, { type: 'SkeinWarning', ...(error instanceof Error && { detail: error.stack ?? '' }) })
}

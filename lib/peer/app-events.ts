/** Isolates the peer from the app's listeners and logger. Their exceptions become process warnings. */
import { EventEmitter } from 'node:events'
import { messageOf } from '../base/errors.js'
import type { Logger } from '../base/logger.js'
import type { PeerEvents } from './types.js'

export class AppEvents extends EventEmitter<PeerEvents> {
  /** Never throws: it is called from inside Raft, and the same faulty listener may run on every manager. */
  tell<E extends keyof PeerEvents>(event: E, news: PeerEvents[E][0]): void {
    for (const listener of this.listeners(event as keyof PeerEvents)) {
      try {
        Reflect.apply(listener, this, [news])
      } catch (error) {
        warn(`a listener for '${event}' threw: ${messageOf(error)}`, error)
      }
    }
  }
}

/** Wraps the app's logger so that it cannot throw. Only the first exception is reported. */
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

/** Writes to stderr, where a developer would look for an uncaught exception. */
function warn(words: string, error: unknown): void {
  process.emitWarning(words, { type: 'SkeinWarning', ...(error instanceof Error && { detail: error.stack ?? '' }) })
}

/** The lifecycle of a peer: an ordered list of parts that start first to last and stop last to first. */
import { abortedError, messageOf, SkeinError } from '../base/errors.js'
import type { Logger } from '../base/logger.js'
import type { StalledSteps } from './stopping/stalled-steps.js'

export interface PeerPart {
  /** Identifies the part in the log. */
  readonly name: string
  /** The next part starts when this has finished. An error fails the start of the peer. */
  start?(): Promise<void> | void
  /**
   * A peer can be stopped at any moment, so this may be called before or during `start`. Return undefined while there is
   * nothing to close, as `thing?.stop()` does: the part is then asked again after the interrupted start has ended.
   * A part that returns a promise or throws is not called again.
   */
  stop?(): Promise<void> | void
}

export class PeerLifecycle {
  readonly #parts: readonly PeerPart[]
  readonly #logger: Pick<Logger, 'error'>
  readonly #stopped = new Set<PeerPart>()

  constructor(parts: readonly PeerPart[], logger: Pick<Logger, 'error'>) {
    this.#parts = parts
    this.#logger = logger
  }

  /** @throws {SkeinError} ERR_SKEIN_STOPPED once `stopping` aborts, or the error of the part that failed */
  async start(stopping: AbortSignal): Promise<void> {
    for (const part of this.#parts) {
      const started = part.start?.()
      // Synchronous parts start back to back, so that no handler runs between them.
      if (started !== undefined) await started
      throwIfStopping(stopping)
    }
  }

  /** Never rejects: a part that fails to stop is logged, and the remaining parts still stop. */
  async stop(steps?: StalledSteps): Promise<void> {
    for (const part of [...this.#parts].reverse()) {
      if (this.#stopped.has(part)) continue
      this.#stopped.add(part)
      const report = (error: unknown) => this.#logger.error({ what: part.name, error: messageOf(error) }, 'did not close cleanly')
      try {
        // The first part locks the directory, so it must outlast every write.
        const isFirst = part === this.#parts[0]
        if (isFirst) await steps?.settled()
        const stopped = part.stop?.()
        if (stopped === undefined) this.#stopped.delete(part)
        else await (steps === undefined || isFirst ? stopped : steps.wait(Promise.resolve(stopped).catch(report)))
      } catch (error) {
        report(error)
      }
    }
  }
}

/** Keeps an interrupted start from opening anything more. @throws {SkeinError} ERR_SKEIN_STOPPED */
export function throwIfStopping(stopping: AbortSignal): void {
  if (stopping.aborted) throw new SkeinError('ERR_SKEIN_STOPPED', 'the peer was stopped while it started', { what: 'createPeer' })
}

/** The error for a failed start. An abort surfaces as different errors depending on timing, so those become the `cause`. */
export function startFailure(error: unknown, signal: AbortSignal | undefined): unknown {
  if (signal?.aborted !== true) return error
  return abortedError('createPeer', 'the start of the peer was aborted', error)
}

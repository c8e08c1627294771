/** Detects that the cluster no longer accepts this peer, and logs what a slow start is waiting for. */

import type { Clock } from '../../base/clock.js'
import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { isRejectionOf } from '../../control/client/connection/call-managers.js'
import type { LinkPool } from '../../overlay/transport/index.js'
import type { ManagerAddress } from '../../protocol/contract/peers/session.js'

export interface StartupWatchDeps {
  readonly node: string
  readonly clock: Clock
  readonly logger: Logger
  /** Aborts when the peer stops. */
  readonly stopping: AbortSignal
  /** The clock time at which the start finished; undefined until then. */
  runningSinceMs(): number | undefined
  isManager(): boolean
  /** The last known managers, including this peer if it is one. */
  managers(): readonly ManagerAddress[]
}

/** Delay before a wait is first logged: enough for an election or two, yet short for a watching user. */
const firstLogMs = 5_000
const nextLogMs = 30_000
/** How long a manager may take to learn of a node's key, during founding or while catching up. */
const keyKnownWithinMs = 30_000
const keyUnknownMessage = 'the managers have not heard of this node’s key yet'
/**
 * A worker younger than this stops if it is refused as a duplicate. A copy of a worker's directory may be admitted by a manager
 * with no link to the original. Within seconds it dials the leader, which has such a link.
 */
const newWorkerMs = 60_000

export class StartupWatch {
  readonly #deps: StartupWatchDeps
  readonly #fatalError = Promise.withResolvers<unknown>()
  #failure: { readonly error: unknown } | undefined
  /** Nodes that do not know the root CA of this peer's certificate. */
  readonly #nodesRejectingRoot = new Set<string>()
  #hasLoggedDuplicate = false
  /** The number of `waitFor` calls in progress. */
  #waits = 0
  /** The latest error, for the log. */
  #lastError: string | undefined
  /** The node that `#lastError` is about. A link to it ends the error. */
  #lastErrorNode: string | undefined
  #keyUnknownSinceMs: number | undefined

  constructor(deps: StartupWatchDeps) {
    this.#deps = deps
  }

  /** Resolves with the reason once this peer cannot go on: the cluster refused it, or a part of it failed. Never rejects. */
  get over(): Promise<unknown> {
    return this.#fatalError.promise
  }

  /** Reports a fatal error. The first error wins. */
  fail(error: unknown): void {
    this.#failure ??= { error }
    this.#fatalError.resolve(this.#failure.error)
  }

  /** Watches this peer's failed connection attempts ('missed' events) for rejections. */
  watch(pool: LinkPool): void {
    const { node } = this.#deps
    pool.observe((event) => {
      if (event.type === 'up') this.#nodesRejectingRoot.delete(event.node)
      if (event.type === 'up' && event.node === this.#lastErrorNode) this.#lastError = undefined
      if (event.type !== 'missed') return
      this.recordError(event.error)
      this.#lastErrorNode = event.node
      const { error } = event
      // Only a manager can tell a starting manager whether it was merely forgotten.
      const mayTell =
        this.#runningMs >= 0 || !this.#deps.isManager() || this.#deps.managers().some((each) => each.node === event.node)
      const isRemoved = mayTell && isRejectionOf(node, error)
      const isDuplicate = isSkeinError(error, 'ERR_SKEIN_ALREADY_EXISTS') && error.detail.name === node
      // Two managers with one id would vote twice, so the refused one stops. Of two workers only a new or a renamed one
      // stops; otherwise a stolen key could shut down its real owner.
      const mayStay = this.#runningMs >= newWorkerMs && !this.#deps.isManager() && !pool.isRenamed
      if (isDuplicate && mayStay) this.#logDuplicate(error)
      // 'retired-root' does not count: the manager may still learn of the key, during founding or after catching up.
      if (isSkeinError(error, 'ERR_SKEIN_BAD_CERTIFICATE') && error.detail.reason === 'unknown-root')
        this.#nodesRejectingRoot.add(event.node)
      if (isRemoved || (isDuplicate && !mayStay) || this.#isRootRejectedByMajority()) this.fail(error)
    })
  }

  /** Time since the start finished; negative during the start. */
  get #runningMs(): number {
    const { clock, runningSinceMs } = this.#deps
    return clock.now() - (runningSinceMs() ?? Number.POSITIVE_INFINITY)
  }

  #logDuplicate(error: SkeinError): void {
    if (this.#hasLoggedDuplicate) return
    this.#hasLoggedDuplicate = true
    this.#deps.logger.error(
      { error: error.message },
      'another process has this node’s key, and a manager refuses this process as a duplicate',
    )
  }

  /**
   * Whether a majority of managers rejects this peer's root. One manager may be out of date, but every majority includes a
   * manager that knows the current root. The rejections are unauthenticated, so they can fail a start but never stop a running
   * peer.
   */
  #isRootRejectedByMajority(): boolean {
    // A running peer also waits, during a promotion.
    if (this.#waits === 0 || this.#runningMs >= 0) return false
    const managers = this.#deps.managers()
    return managers.filter(({ node }) => this.#nodesRejectingRoot.has(node)).length * 2 > managers.length
  }

  /** Records an error that may explain the current wait. */
  recordError(error: unknown): void {
    const isKeyUnknown = isSkeinError(error, 'ERR_SKEIN_BAD_CERTIFICATE') && error.detail.reason === 'retired-root'
    const nowMs = this.#deps.clock.now()
    this.#keyUnknownSinceMs = isKeyUnknown ? (this.#keyUnknownSinceMs ?? nowMs) : undefined
    // This error advises emptying the directory, which is wrong while the managers may still learn of the key.
    const mayBeTemporary = this.#keyUnknownSinceMs !== undefined && nowMs - this.#keyUnknownSinceMs < keyKnownWithinMs
    this.#lastErrorNode = undefined
    this.#lastError = mayBeTemporary ? keyUnknownMessage : messageOf(error)
  }

  /**
   * Resolves when `done` does. Until then, periodically logs what is missing and why.
   * @param progress describes the progress for each log line
   * @throws {SkeinError} ERR_SKEIN_STOPPED, or why this peer cannot go on, or what `done` rejects with
   */
  async waitFor(what: string, done: Promise<void>, progress?: () => string | undefined): Promise<void> {
    const { stopping } = this.#deps
    const stopped = Promise.withResolvers<never>()
    const onAbort = (): void =>
      stopped.reject(this.#failure?.error ?? new SkeinError('ERR_SKEIN_STOPPED', `stopped before ${what}`, { what }))
    stopping.addEventListener('abort', onAbort, { once: true })
    if (stopping.aborted) onAbort()
    const stopLogging = this.#logWhileWaiting(what, progress)
    this.#waits++
    try {
      await Promise.race([done, stopped.promise, this.over.then((error) => Promise.reject(error))])
    } finally {
      this.#waits--
      stopLogging()
      stopping.removeEventListener('abort', onAbort)
    }
  }

  /** Returns a function that stops the logging. */
  #logWhileWaiting(what: string, progress: (() => string | undefined) | undefined): () => void {
    const { clock, logger } = this.#deps
    const beganMs = clock.now()
    let cancel = (): void => undefined
    const logProgress = (): void => {
      const waitedSeconds = Math.round((clock.now() - beganMs) / 1_000)
      const why = progress?.() ?? this.#lastError
      // When `skein up` first sees a log line with `waitedSeconds`, it tells systemd that the peer has started.
      logger.warn(
        { waitedSeconds, ...(why !== undefined && { why }) },
        `still waiting until ${what}${why === undefined ? '' : `; ${why}`}`,
      )
      cancel = clock.after(nextLogMs, logProgress)
    }
    cancel = clock.after(firstLogMs, logProgress)
    return () => cancel()
  }
}

/**
 * Tracks the failures of one of the leader's controllers (background reconcile loops), to compute its backoff and report
 * persistent errors. A fault is an unexpected error: one that is not explained by an unresponsive node, a container engine, a
 * lost quorum or a concurrent write.
 */
import type { Clock } from '../../../base/clock.js'
import { isOneOf, isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import type { Logger } from '../../../base/logger.js'
import { retryClassOf } from '../../../base/retry.js'

/** How long faults must repeat before they are reported. A shorter series may be a race with a user's command. */
const lastingMs = 30_000
/** The longest backoff. More would delay the work after the cause has gone. */
const pauseMaxMs = 30_000
/** This many faults in a row are retried like ordinary errors. */
const faultsBeforeBackoff = 2

export class ControllerHealth {
  readonly name: string
  /** True after a success in this term, until the next fault. */
  isWell = false
  /** The last fault's message, once faults have repeated for `lastingMs` without a success. */
  lastingError: string | undefined
  readonly #deps: { readonly clock: Clock; readonly logger: Logger }
  #faults = 0
  #sinceMs = 0

  constructor(name: string, deps: { readonly clock: Clock; readonly logger: Logger }) {
    this.name = name
    this.#deps = deps
  }

  get isRepeating(): boolean {
    return this.#faults > faultsBeforeBackoff
  }

  pauseMs(retryMs: number): number {
    return Math.max(retryMs, Math.min(pauseMaxMs, retryMs * 2 ** (this.#faults - faultsBeforeBackoff)))
  }

  succeeded(): void {
    this.isWell = true
    this.lastingError = undefined
    this.#faults = 0
  }

  failed(error: unknown): void {
    const { clock, logger } = this.#deps
    const detail = { keeper: this.name, error: messageOf(error) }
    const isNewBug = this.#faults === 0 && !(error instanceof SkeinError)
    logger[isNewBug ? 'warn' : 'debug'](detail, 'a controller failed; trying again')
    if (isOrdinary(error)) return
    this.isWell = false
    if (this.#faults++ === 0) this.#sinceMs = clock.now()
    if (!this.isRepeating || clock.now() - this.#sinceMs < lastingMs) return
    if (this.lastingError === undefined)
      logger.error({ ...detail, ...(error instanceof Error && { stack: error.stack }) }, 'a controller keeps failing')
    this.lastingError = detail.error
  }
}

/**
 * True for an expected error, which is not a fault. A controller should rethrow any other, so that a persistent failure is
 * reported as a problem.
 */
export function isOrdinary(error: unknown): boolean {
  if (isSkeinError(error, 'ERR_SKEIN_PRECONDITION')) return error.detail.what === 'level' || error.detail.what === 'engine'
  return (
    retryClassOf(error) !== undefined ||
    isOneOf(error, ['ERR_SKEIN_ABORTED', 'ERR_SKEIN_VERSION_CONFLICT', 'ERR_SKEIN_CONF_CHANGE'])
  )
}

import type { Clock } from '../../../base/clock.js'
import { isOneOf, isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import type { Logger } from '../../../base/logger.js'
import { retryClassOf } from '../../../base/retry.js'

/** A shorter series of faults may be a race with a user's command. */
const lastingMs = 30_000
/** A longer pause would delay the work after the cause has gone. */
const pauseMaxMs = 30_000
/** This many faults in a row are retried like ordinary errors. */
const patientFaults = 2

/** Follows a controller's faults: those errors that neither a silent node, an engine, a lost quorum nor a concurrent write explains. */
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
    return this.#faults > patientFaults
  }

  pauseMs(retryMs: number): number {
    return Math.max(retryMs, Math.min(pauseMaxMs, retryMs * 2 ** (this.#faults - patientFaults)))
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

/** True for an error that is no fault. A controller should rethrow any other, so that a lasting failure is listed. */
export function isOrdinary(error: unknown): boolean {
  if (isSkeinError(error, 'ERR_SKEIN_PRECONDITION')) return error.detail.what === 'level' || error.detail.what === 'engine'
  return (
    retryClassOf(error) !== undefined ||
    isOneOf(error, ['ERR_SKEIN_ABORTED', 'ERR_SKEIN_VERSION_CONFLICT', 'ERR_SKEIN_CONF_CHANGE'])
  )
}

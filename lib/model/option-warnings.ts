/** Delivers the warnings of calls that proceed. A mistake that would do harm is rejected instead: see `option-mistakes`. */

import type { Logger } from '../base/logger.js'
import { notifySafely } from '../base/user-code.js'
import { ignoredReplicasText } from './spec/autoscale.js'
import type { ServiceSpec } from './spec/service.js'
import type { WarningCode, WarningOptions } from './warning.js'

/** Warns once for each call and option, so that a call in a loop cannot flood the log. */
export class OptionWarnings {
  readonly #logger: Pick<Logger, 'warn'>
  readonly #reported = new Set<string>()

  constructor(logger: Pick<Logger, 'warn'>) {
    this.#logger = logger
  }

  /** Warns that a replica count is ignored when `autoscale` is set. The spec may not have been validated yet. */
  ignoredReplicas(call: string, spec: Partial<ServiceSpec> | undefined, o?: WarningOptions): void {
    if (spec?.autoscale && spec.mode?.replicas !== undefined)
      this.#warn(call, 'mode.replicas', `${call}: ${ignoredReplicasText(String(spec.name))}`, o)
  }

  /** For a call that has no `onProgress` to take the warning. Each such call warns. */
  ofResult(message: string, code: WarningCode, o?: WarningOptions): void {
    if (!tryDeliver(o, code, message)) this.#logger.warn({}, message)
  }

  /** Logs a warning of a write once, because an app may call `ensure` in a loop. */
  ofWrite(message: string, o?: WarningOptions): void {
    if (tryDeliver(o, 'service', message)) return
    if (!this.#reported.has(message)) this.#logger.warn({}, message)
    this.#reported.add(message)
  }

  #warn(call: string, option: string, message: string, o?: WarningOptions): void {
    if (tryDeliver(o, 'option', message)) return
    const key = `${call} ${option}`
    if (this.#reported.has(key)) return
    this.#reported.add(key)
    this.#logger.warn({ call, option }, message)
  }
}

/** Passes the warning to the call's `onWarning`. Returns false if there is none, so that the caller logs the warning instead. */
function tryDeliver(o: WarningOptions | undefined, code: WarningCode, message: string): boolean {
  if (typeof o?.onWarning !== 'function') return false
  notifySafely('onWarning', o.onWarning.bind(o), message, { code })
  return true
}

/** Reports options that do not do what the caller meant. The calls proceed. */

import { inspect, types } from 'node:util'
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

  /**
   * Warns of a number in place of the options.
   * @param option The option that the number most likely stands for.
   * @param extra The arguments after the options. `keys.map(kv.delete)` passes an index and the array, which is no mistake.
   */
  bareNumber(call: string, o: unknown, option: string, extra: readonly unknown[] = []): void {
    if (typeof o !== 'number' || Array.isArray(extra[0])) return
    this.#warn(
      call,
      'options',
      `${call}: expected its options as an object, got ${o}; did you mean { ${option}: ${o} }? The number is ignored.`,
    )
  }

  /** Warns of a truthy value other than `true`. A falsy value already has the effect of `false`. */
  flag(call: string, option: string, value: unknown, effect: string, o?: WarningOptions): void {
    if (!value || value === true) return
    const got = inspect(value, { maxStringLength: 60, maxArrayLength: 3, depth: 0 })
    this.#warn(call, option, `${call}: ${option}: expected true or false, got ${got}; ${effect}`, o)
  }

  /** Warns of a condition that is present but undefined, as in `{ ifVersion: entry?.version }`. The call then has no condition. */
  undefinedCondition(call: string, o: unknown, option: string, cure: string): void {
    if (typeof o !== 'object' || o === null || !(option in o) || Reflect.get(o, option) !== undefined) return
    const message = `${call}: ${option} is undefined, so the call has no condition; ${cure}. For no condition, leave the option out`
    this.#warn(call, option, message, o)
  }

  /** Warns that a replica count is ignored when `autoscale` is set. The spec may not have been validated yet. */
  ignoredReplicas(call: string, spec: Partial<ServiceSpec> | undefined, o?: WarningOptions): void {
    if (spec?.autoscale && spec.mode?.replicas !== undefined)
      this.#warn(call, 'mode.replicas', `${call}: ${ignoredReplicasText(String(spec.name))}`, o)
  }

  /** Warns of a Map or Set whose entries JSON leaves out. @param value Has a JSON form. */
  emptiedCollection(call: string, value: unknown, o?: WarningOptions): void {
    const message = `${call}: JSON stores a Map or Set as {}, so its entries are lost; convert it with Object.fromEntries(map) or [...set]`
    JSON.stringify(value, (_key, each: unknown) => {
      if ((types.isMap(each) || types.isSet(each)) && each.size > 0) this.#warn(call, 'value', message, o)
      return each
    })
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

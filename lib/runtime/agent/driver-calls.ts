/**
 * Calls the runtime driver methods that a peer's startup waits for. A call that hangs is logged, and does not block the
 * peer's stop. There is no time limit, because a working driver may need many minutes.
 */
import { abortable, whenAborted } from '../../base/async/abort.js'
import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { invokeCallback, kindOf, warnIfSlow } from '../../base/user-code.js'
import type { MinimalDriver } from '../drivers/minimal-driver.js'

const stopWaitMs = 5_000

export interface DriverCaller {
  readonly clock: Clock
  readonly logger: Logger
  /** Aborts when the peer stops. */
  readonly signal: AbortSignal
}

/** Logs a call that fails or takes long. @throws {SkeinError} ERR_SKEIN_ABORTED, or what the call throws */
export async function callDriver<T>(
  driver: MinimalDriver,
  method: keyof MinimalDriver,
  call: () => Promise<T>,
  { clock, logger, signal }: DriverCaller,
): Promise<T> {
  // Such a driver applies its own timeouts, and reports slow calls itself.
  if (driver.isSelfSupervised) return await call()
  const name = `driver ${driver.name}: ${method}`
  // When the peer stops, give the call `stopWaitMs` to finish before it is abandoned and the driver is closed.
  const [abandoned, done] = [new AbortController(), new AbortController()]
  const unlisten = whenAborted(signal, () =>
    whenAborted(
      done.signal,
      clock.after(stopWaitMs, () => abandoned.abort()),
    ),
  )
  try {
    const result = abortable(invokeCallback(name, call), abandoned.signal, name)
    return await warnIfSlow(name, result, clock, (message) => logger.warn({ driver: driver.name }, message))
  } catch (error) {
    if (!signal.aborted) logger.warn({ driver: driver.name, why: messageOf(error) }, `${name} failed`)
    throw error
  } finally {
    unlisten()
    done.abort()
  }
}

/**
 * Checks that a driver has returned a Map by task id from `recover` (the tasks that still run) or `kept` (the logs of ended
 * tasks).
 */
export function requireMapByTask<T>(
  method: 'recover' | 'kept',
  result: ReadonlyMap<string, T> | undefined,
): ReadonlyMap<string, T> {
  try {
    return new Map(result)
  } catch (cause) {
    throw new TypeError(`${method}: expected a Map by task id, got ${kindOf(result)}`, { cause })
  }
}

/**
 * Captures Node's real timer functions, so that skein keeps working while an app's tests use fake timers. A peer would hang
 * forever if one `setImmediate` callback never ran. Code that runs in an app's process must take its timers from here, or from a
 * `Clock`.
 */
import timers from 'node:timers'
import { SkeinError } from './errors.js'

interface Fake {
  readonly name: string
  /** Jest, Vitest and Sinon keep each original here, as `_setTimeout`. */
  readonly clock?: Readonly<Record<string, unknown>>
  readonly isMock?: boolean
  readonly _isMockFunction?: boolean
}

function original<Owner, Name extends keyof Owner & string>(owner: Owner, name: Name): Owner[Name] {
  return ((owner[name] as Fake).clock?.[`_${name}`] ?? owner[name]) as Owner[Name]
}

function capture() {
  return {
    setTimeout: original(timers, 'setTimeout'),
    clearTimeout: original(timers, 'clearTimeout'),
    setInterval: original(timers, 'setInterval'),
    clearInterval: original(timers, 'clearInterval'),
    setImmediate: original(timers, 'setImmediate'),
    clearImmediate: original(timers, 'clearImmediate'),
    nextTick: original(process, 'nextTick'),
    hrtime: original(process, 'hrtime'),
    Date: original(globalThis, 'Date'),
  }
}

export const realTimers = capture()

/** The fakes of node:test, and the legacy fakes of Jest, hide their originals. */
function hasFakes(): boolean {
  return Object.values<Fake>(realTimers).some((each) => each.name.startsWith('bound #') || each.isMock || each._isMockFunction)
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION if skein has never seen the real timers */
export function requireRealTimers(): void {
  if (hasFakes()) Object.assign(realTimers, capture())
  if (!hasFakes()) return
  const message =
    'fake timers were on when skein was imported, and hide the real ones; import skein first, and enable them afterwards'
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'timers', reason: 'misconfigured' })
}

/** As that of `node:timers/promises`. */
export function setImmediate(): Promise<void> {
  return new Promise((resolve) => realTimers.setImmediate(resolve))
}

const resolved = Promise.resolve()

/** As the global function. */
export function queueMicrotask(callback: () => void): void {
  void resolved.then(callback)
}

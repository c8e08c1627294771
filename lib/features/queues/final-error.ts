import { isError } from '../../base/errors.js'

/** Marks the class and its subclasses, whatever their names. `instanceof` would fail when two copies of skein are loaded. */
const mark = Symbol.for('skein.FinalError')

/** A handler throws this, or a subclass, when a retry would not help. The job is dead at once. */
export class FinalError extends Error {
  /** `FinalError`, unless a subclass sets its own name. */
  override name = 'FinalError'

  static {
    Object.defineProperty(FinalError.prototype, mark, { value: true })
  }
}

/** @internal */
export function isFinal(error: unknown): boolean {
  return isError(error) && mark in error
}

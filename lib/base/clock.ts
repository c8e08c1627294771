/** The longest delay that Node's timers support. A timer with a longer delay fires at once. */
export const timerMaxMs = 2 ** 31 - 1

export const hourMs = 3_600_000
export const dayMs = 86_400_000

/**
 * The key under which the key-value client (`kv`) exposes the clock of its timeouts to the adapters. It is a global symbol,
 * because a bundler may load two copies of this module.
 */
export const clockKey = Symbol.for('skein.clock')

/** An injectable clock, in milliseconds. `now` is monotonic and local to this process. Never compare it between peers. */
export interface Clock {
  /** Milliseconds since an arbitrary moment. */
  now(): number
  /** Milliseconds since 1970; only for people to read and for records stamped by the leader. */
  wallMs(): number
  /** Runs `callback` once after `delayMs`. Returns an idempotent cancel function. */
  after(delayMs: number, callback: () => void): () => void
  /** Runs `callback` every `periodMs`. Returns an idempotent cancel function. */
  every(periodMs: number, callback: () => void): () => void
}

/** The earlier of two times, where undefined means never. */
export function earlier(a: number | undefined, b: number | undefined): number | undefined {
  if (a === undefined || b === undefined) return a ?? b
  return Math.min(a, b)
}

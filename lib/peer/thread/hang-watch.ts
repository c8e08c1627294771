/** Notices an app whose event loop no longer turns. It needs no timer in the app, which may have faked its timers. */
import type { Clock } from '../../base/clock.js'

interface HangWorld {
  readonly clock: Clock
  readonly hangMs: number
  /** Resolves in a turn of the app's event loop. */
  ping(): Promise<void>
  /** A hang is reported again after each `hangMs`. */
  changed(state: 'hangs' | 'runs'): void
}

export function watchHangs({ clock, hangMs, ping, changed }: HangWorld): void {
  const everyMs = Math.min(hangMs / 10, 1_000)
  // Ticks are counted, so a pause of the whole process does not count against the app.
  const ticksMax = Math.ceil(hangMs / everyMs)
  let unanswered = 0
  clock.every(everyMs, () => {
    if (unanswered > 0 && unanswered % ticksMax === 0) changed('hangs')
    if (unanswered++ > 0) return
    void ping().then(() => {
      if (unanswered > ticksMax) changed('runs')
      unanswered = 0
    })
  })
}

/** Notices an app whose event loop no longer turns. */
import type { Clock } from '../../base/clock.js'

interface HangDeps {
  readonly clock: Clock
  readonly hangMs: number
  /** Resolves in a turn of the app's event loop. */
  ping(): Promise<void>
  /** Changes while the loop turns. The response to a ping can wait behind two blocks in a row. */
  ticks(): number
  /** A hang is reported again after each `hangMs`. */
  changed(state: 'hangs' | 'runs'): void
}

export function watchHangs({ clock, hangMs, ping, ticks, changed }: HangDeps): void {
  const everyMs = Math.min(hangMs / 10, 1_000)
  // Ticks are counted, so a pause of the whole process does not count against the app.
  const ticksMax = Math.ceil(hangMs / everyMs)
  let [unanswered, seen] = [0, ticks()]
  clock.every(everyMs, () => {
    const count = ticks()
    if (count !== seen && unanswered <= ticksMax) unanswered = Math.min(unanswered, 1)
    seen = count
    if (unanswered > 0 && unanswered % ticksMax === 0) changed('hangs')
    if (unanswered++ > 0) return
    void ping().then(() => {
      if (unanswered > ticksMax) changed('runs')
      unanswered = 0
    })
  })
}

/** Runs in skein's worker thread (`thread: true`), and detects that the app's event loop has been blocked for `hangMs`. */
import type { Clock } from '../../base/clock.js'

interface HangDeps {
  readonly clock: Clock
  readonly hangMs: number
  /** Resolves in a turn of the app's event loop. */
  ping(): Promise<void>
  /**
   * A counter that the app increments while its event loop runs. Pings alone are not enough, because one response can be delayed
   * by two separate blocking operations.
   */
  ticks(): number
  /** A hang is reported again after each `hangMs`. */
  changed(state: 'hangs' | 'runs'): void
}

export function watchHangs({ clock, hangMs, ping, ticks, changed }: HangDeps): void {
  const everyMs = Math.min(hangMs / 10, 1_000)
  // Count timer intervals instead of elapsed time, so that a pause of the whole process is not taken for a hang.
  const ticksMax = Math.ceil(hangMs / everyMs)
  let [intervalsSincePing, seen] = [0, ticks()]
  clock.every(everyMs, () => {
    const count = ticks()
    // The app's event loop has run, so restart the count. Once a hang has been reported, only the ping's response ends it.
    if (count !== seen && intervalsSincePing <= ticksMax) intervalsSincePing = Math.min(intervalsSincePing, 1)
    seen = count
    if (intervalsSincePing > 0 && intervalsSincePing % ticksMax === 0) changed('hangs')
    if (intervalsSincePing++ > 0) return
    void ping().then(() => {
      if (intervalsSincePing > ticksMax) changed('runs')
      intervalsSincePing = 0
    })
  })
}

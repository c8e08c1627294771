/**
 * Simulates clock jumps in this process by patching `Date.now`, `performance.now` and `process.hrtime`. Timers are not affected,
 * as with a real jump of the wall clock.
 */

/** `wall` jumps either way, as ntp or an operator does it; `monotonic` only ahead, as after a machine was suspended. */
export interface ClockJump {
  readonly clock: 'wall' | 'monotonic'
  readonly byMs: number
}

/** Patches the clocks and returns a function that makes them jump. */
export function shiftClocks(): (jump: ClockJump) => void {
  const shiftMs = { wall: 0, monotonic: 0 }
  const wallNow = Date.now.bind(Date)
  const monotonicNow = performance.now.bind(performance)
  const hrtime = process.hrtime.bind(process)
  Date.now = () => wallNow() + shiftMs.wall
  performance.now = () => monotonicNow() + shiftMs.monotonic
  process.hrtime = Object.assign(
    (): [number, number] => {
      const [seconds, nanoseconds] = hrtime()
      const byNs = nanoseconds + (shiftMs.monotonic % 1000) * 1e6
      return [seconds + Math.floor(shiftMs.monotonic / 1000) + Math.floor(byNs / 1e9), byNs % 1e9]
    },
    { bigint: () => hrtime.bigint() + BigInt(shiftMs.monotonic) * 1_000_000n },
  )
  return ({ clock, byMs }) => {
    shiftMs[clock] += byMs
  }
}

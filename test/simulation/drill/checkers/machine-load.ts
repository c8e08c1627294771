/**
 * Measures the CPU load of the machine that runs the drill (the fault-injection test), to tell a true overload alert from one
 * that has failed to clear.
 */
import { cpus } from 'node:os'

/** Returns a test for whether the CPUs were over 90% busy since its last call. */
export function saturationMeter(): () => boolean {
  let last = sample()
  return () => {
    const before = last
    last = sample()
    return last.busyMs - before.busyMs > 9 * (last.idleMs - before.idleMs)
  }
}

function sample() {
  const times = cpus().map((cpu) => cpu.times)
  return {
    busyMs: times.reduce((sum, { user, nice, sys, irq }) => sum + user + nice + sys + irq, 0),
    idleMs: times.reduce((sum, { idle }) => sum + idle, 0),
  }
}

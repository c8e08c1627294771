import { between, defineFault, findVictims, pause, planVictims, type VictimSelector } from '../fault.js'

/**
 * A chaos fault that fills one machine's disk for a while, leaving `restBytes` free. A peer that runs out of space exits, and the
 * harness keeps restarting it until there is space again.
 */
export const fullDisk = defineFault<{ readonly who: VictimSelector; readonly restBytes: number; readonly forMs: number }>({
  needs: 'disk',
  /** The longest pause between two occurrences. */
  restMs: 10_000,
  plan: (random) => ({ who: planVictims(random), restBytes: between(random, 0, 200_000), forMs: between(random, 2_000, 8_000) }),
  async make({ who, restBytes, forMs }, deps, signal) {
    const { print } = deps
    const [victim] = await findVictims(who, deps)
    if (victim?.disk === undefined) return false
    print(`the disk of ${victim.name} is full but for ${restBytes} bytes`)
    await victim.disk.fill(restBytes)
    await pause(forMs, signal)
    await victim.disk.free()
    print(`the disk of ${victim.name} has room again`)
    return true
  },
})

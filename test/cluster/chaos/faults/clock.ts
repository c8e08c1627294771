import { between, defineFault, findVictims, planVictims, type VictimSelector } from '../fault.js'
import type { ClockJump } from '../shiftable-clock.js'

/**
 * A chaos fault that makes one process's clock jump: the wall clock in either direction by up to 10^7 ms (almost 3 hours), or the
 * monotonic clock forwards, as after a suspend. The jump is never undone.
 */
export const clock = defineFault<{ readonly who: VictimSelector; readonly jump: ClockJump }>({
  plan(random) {
    const isWall = random() < 0.7
    const byMs = isWall ? Math.round((random() - 0.5) * 2 * 10 ** between(random, 2, 8)) : between(random, 10, 10_000)
    return { who: planVictims(random), jump: { clock: isWall ? 'wall' : 'monotonic', byMs } }
  },
  async make({ who, jump }, deps) {
    const [victim] = await findVictims(who, deps)
    if (victim === undefined) return false
    deps.print(`${jump.clock} clock of ${victim.name} jumps by ${jump.byMs} ms`)
    deps.machines.jumpClock(victim, jump)
    return true
  },
})

import { between, defineFault, findVictims, pause, planVictims, type VictimSelector } from '../fault.js'

/** A chaos fault that stops one manager cleanly, so that it hands over its leadership and gives up its vote, and restarts it. */
export const stop = defineFault<{ readonly who: VictimSelector; readonly forMs: number }>({
  plan: (random) => ({ who: planVictims(random), forMs: between(random, 100, 2_500) }),
  async make({ who, forMs }, deps, signal) {
    const { machines, print } = deps
    const [victim] = await findVictims(who, deps)
    if (victim === undefined) return false
    print(`stop ${victim.name}`)
    await machines.kill(victim, 'SIGTERM')
    await pause(forMs, signal)
    print(`start ${victim.name}`)
    void machines.start(victim)
    return true
  },
})

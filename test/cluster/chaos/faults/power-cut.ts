import { between, defineFault, findVictims, machinesCount, names, pause, planVictims, type VictimSelector } from '../fault.js'

/** A chaos fault that cuts the power of one machine or all of them. Writes that were not synced to disk are lost. */
export const powerCut = defineFault<{ readonly who: VictimSelector; readonly forMs: number }>({
  needs: 'disk',
  /** The longest pause between two occurrences. */
  restMs: 16_000,
  plan: (random) => ({ who: planVictims(random, random() < 0.6 ? 1 : machinesCount), forMs: between(random, 0, 2_000) }),
  async make({ who, forMs }, deps, signal) {
    const { machines, print } = deps
    const victims = await findVictims(who, deps)
    if (victims.length === 0) return false
    print(`cut the power of ${names(victims)}`)
    // `isAway` keeps the harness from restarting a machine.
    for (const victim of victims) victim.isAway = true
    await Promise.all(victims.map((victim) => machines.kill(victim)))
    await Promise.all(victims.map(async (victim) => await victim.disk?.loseUnsynced()))
    await pause(forMs, signal)
    print(`power is back for ${names(victims)}`)
    for (const victim of victims) {
      victim.isAway = false
      void machines.start(victim)
    }
    return true
  },
})

import { between, defineFault, findVictims, machinesCount, names, pause, planVictims, type VictimSelector } from '../fault.js'

/** A chaos fault that sends SIGKILL to one, two or all managers, then restarts them from their data directories. */
export const kill = defineFault<{ readonly who: VictimSelector; readonly forMs: number }>({
  /** The longest pause between two occurrences. */
  restMs: 9_000,
  plan(random) {
    const chance = random()
    const count = chance < 0.7 ? 1 : chance < 0.85 ? 2 : machinesCount
    return { who: planVictims(random, count), forMs: between(random, 100, 2_500) }
  },
  async make({ who, forMs }, deps, signal) {
    const { machines, print } = deps
    const victims = await findVictims(who, deps)
    if (victims.length === 0) return false
    print(`kill ${names(victims)}`)
    await Promise.all(victims.map((victim) => machines.kill(victim)))
    await pause(forMs, signal)
    print(`start ${names(victims)}`)
    for (const victim of victims) void machines.start(victim)
    return true
  },
})

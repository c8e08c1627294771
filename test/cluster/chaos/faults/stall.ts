import { between, defineFault, findVictims, names, pause, planVictims, type VictimSelector } from '../fault.js'

/** A chaos fault that freezes one or two managers with SIGSTOP, and later resumes them. */
export const stall = defineFault<{ readonly who: VictimSelector; readonly forMs: number }>({
  /** The longest pause between two occurrences. */
  restMs: 7_000,
  plan: (random) => ({ who: planVictims(random, random() < 0.8 ? 1 : 2), forMs: between(random, 200, 4_000) }),
  async make({ who, forMs }, deps, signal) {
    const { machines, print } = deps
    const victims = await findVictims(who, deps)
    if (victims.length === 0) return false
    print(`pause ${names(victims)}`)
    for (const victim of victims) machines.pause(victim)
    await pause(forMs, signal)
    print(`go on ${names(victims)}`)
    for (const victim of victims) machines.resume(victim)
    return true
  },
})

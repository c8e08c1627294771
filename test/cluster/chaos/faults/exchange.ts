import { defineFault, findVictims, planVictims, type VictimSelector } from '../fault.js'

/**
 * A chaos fault that destroys one manager permanently. It is removed from the cluster, and an empty machine with the same name
 * and address joins.
 */
export const exchange = defineFault<{ readonly who: VictimSelector }>({
  // An infinite pause between occurrences means one per fault period. Destroying managers faster than their replacements become
  // voters would lose the quorum permanently.
  restMs: Number.POSITIVE_INFINITY,
  plan: (random) => ({ who: planVictims(random) }),
  async make({ who }, deps) {
    const { machines, print, replace } = deps
    const [victim] = await findVictims(who, deps)
    if (victim === undefined) return false
    print(`${victim.name} is gone for good`)
    // Keeps the harness from restarting the machine until it has been wiped.
    victim.isAway = true
    await machines.kill(victim)
    replace(victim)
    return true
  },
})

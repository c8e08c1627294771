import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf } from '../../../lib/base/errors.js'
import { isSkeinError } from '../../../lib/index.js'
import { defineFault, find, planWho, type Who } from '../fault.js'

/** Other faults never remove the quorum for this long, so give up after this time. */
const patienceMs = 90_000

/** One manager is gone for good: it is removed from the cluster, and an empty machine of the same name and address joins. */
export const exchange = defineFault<{ readonly who: Who }>({
  restMs: 15_000,
  plan: (random) => ({ who: planWho(random) }),
  async make({ who }, world) {
    const { machines, say, around } = world
    const [victim] = await find(who, world)
    if (victim === undefined) return false
    say(`${victim.name} is gone for good`)
    victim.isAway = true
    await machines.kill(victim)
    // If a response was lost, the node may already be removed, and the retry does not find it.
    const endMs = performance.now() + patienceMs
    for (;;) {
      try {
        await around(victim).cluster.nodes.remove(victim.name, { force: true, deadlineMs: 5_000 })
        break
      } catch (error) {
        if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) break
        if (performance.now() > endMs)
          throw new Error(`${victim.name} could not be removed: ${[messageOf(error), ...machines.crashes].join('\n')}`)
        await sleep(200)
      }
    }
    await machines.empty(victim)
    say(`a new ${victim.name} joins`)
    victim.isAway = false
    void machines.start(victim, around(victim).joinString)
    return true
  },
})

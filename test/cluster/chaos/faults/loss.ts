import { between, defineFault, findVictims, names, pause, planVictims, type VictimSelector } from '../fault.js'
import { filterPackets } from '../packet-filter.js'

/**
 * A chaos fault that drops a share of the packets arriving at some machines. Sometimes it also drops all UDP, as some firewalls
 * do.
 */
export const loss = defineFault<{
  readonly who: VictimSelector
  readonly lossRate: number
  readonly datagrams: 'pass' | 'drop'
  readonly forMs: number
}>({
  needs: 'packet filter',
  /** The longest pause between two occurrences. */
  restMs: 8_000,
  plan: (random) => ({
    who: planVictims(random, between(random, 1, 6)),
    lossRate: between(random, 2, 30) / 100,
    datagrams: random() < 0.8 ? 'pass' : 'drop',
    forMs: between(random, 2_000, 10_000),
  }),
  async make({ who, lossRate, datagrams, forMs }, deps, signal) {
    const { machines, print } = deps
    const victims = await findVictims(who, deps)
    if (victims.length === 0) return false
    print(
      `lose ${Math.round(lossRate * 100)} % of the packets to ${names(victims)}${datagrams === 'drop' ? ', and all datagrams' : ''}`,
    )
    const filter = async (what: Parameters<typeof filterPackets>[2]): Promise<void> => {
      await Promise.all(victims.map(({ number }) => filterPackets(machines.network, number, what)))
    }
    await filter({ lossRate, datagrams })
    await pause(forMs, signal)
    print(`no packets are lost any more on the way to ${names(victims)}`)
    await filter({})
    return true
  },
})

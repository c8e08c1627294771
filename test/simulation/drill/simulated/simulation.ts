/**
 * The simulated cluster for one run of the drill, the chaos test of examples/shop. It adds the shop's programs, a proxy and the
 * checker to the three hosts of `Site`.
 */
import type { Assigned } from '../../../../lib/runtime/drivers/driver.js'
import type { HostName } from '../steps.js'
import { SimulationChecker } from './checker.js'
import type { Peer } from './peer.js'
import { type Behaviour, behaviourOf, type Program, programOf, type Server } from './programs.js'
import { SimulatedProxy } from './proxy.js'
import { Site, type SiteProxy } from './site.js'

export class DrillSimulation extends Site {
  readonly checker: SimulationChecker = new SimulationChecker(this)
  /** The load on `kiosk`, the autoscaled service. */
  kiosk = { perSecond: 0, visitedAtMs: 0 }

  constructor(seed: number) {
    // `engines: 1` leaves the engines' delays unscaled. With this Raft tick, an election takes the usual one to two seconds. The
    // usual ten ticks a second would double the cost of a seed.
    super(seed, { engines: 1, tickMs: 333 })
  }

  programOf(task: Assigned): Program {
    return programOf(task)
  }

  /** A job completes only if it reaches the database. */
  behaviourOf(program: Program, host: HostName): Behaviour {
    const work = (): boolean => {
      const hasWorked = this.reaches(host, 'db')
      if (hasWorked) this.checker.completed.push(program)
      return hasWorked
    }
    return { ...behaviourOf(program, this.time), work }
  }

  proxyOf(peer: Peer): SiteProxy {
    return new SimulatedProxy(this, () => peer.manager.store.view())
  }

  requestsPerSecond(): number {
    return this.kiosk.perSecond
  }

  /** Whether a client on `host` gets an answer from a healthy container. */
  reaches(host: string, role: Server): boolean {
    return this.hosts.some(
      ({ name, engine }) =>
        this.network.reaches(host, name) &&
        [...engine.containers].some(({ program, state }) => program.role === role && state === 'healthy'),
    )
  }
}

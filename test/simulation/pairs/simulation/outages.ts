/**
 * Records when each simulated host was unavailable, when no manager could lead, and when no task could serve. The pairwise tests
 * tolerate certain failures only during these periods.
 */
import { isGood } from './shapes.js'
import type { PairSimulation } from './simulation.js'

/** `untilMs` is infinite while the period lasts. */
export interface Period {
  readonly sinceMs: number
  untilMs: number
}

export interface Outage extends Period {
  readonly host: string
  /** A fault comes without warning, and a stall holds up only the worker. A drained host is up, but takes no task. */
  readonly cause: 'fault' | 'stall' | 'reboot' | 'drain'
}

/** From a change in a container until the leader and the proxies know of it. */
export const noticeMs = 1_000

export class Outages {
  /** The hosts whose drain was refused, and then forced. */
  readonly forced = new Set<string>()
  readonly hosts: Outage[] = []
  /** The periods in which outages left no leader with a majority. */
  readonly leaderless: Period[] = []
  /** The periods in which no good, promoted version was ready on a host without a fault. */
  readonly gaps: Period[] = []
  /** When a container of a broken version last ran. */
  brokenAtMs = Number.NEGATIVE_INFINITY
  readonly #sim: PairSimulation

  constructor(sim: PairSimulation) {
    this.#sim = sim
  }

  /** Returns the function that ends the outage. */
  begin(host: string, cause: Outage['cause']): () => void {
    const { time } = this.#sim
    const outage = { host, cause, sinceMs: time.nowMs, untilMs: Number.POSITIVE_INFINITY }
    this.hosts.push(outage)
    this.check()
    return () => {
      outage.untilMs = time.nowMs
    }
  }

  /** The outages of these hosts that were not over at that time. */
  of(hosts: readonly string[], sinceMs: number): readonly Outage[] {
    return since(this.hosts, sinceMs).filter(({ host }) => hosts.includes(host))
  }

  /** Whether the proxies may have known of no serving task at some moment since `sinceMs`. */
  hadNoTask(sinceMs: number): boolean {
    return since(this.gaps, sinceMs - noticeMs).length > 0
  }

  /** Samples the cluster, and opens or closes the periods in `leaderless` and `gaps`. */
  check(): void {
    const sim = this.#sim
    const down = since(this.hosts, sim.time.nowMs).filter(({ cause }) => cause !== 'drain')
    const failed = down.filter(isUnplanned).map(({ host }) => host)
    const connected = sim.hosts.filter(({ name, peer, isHung }) => peer !== undefined && !isHung && !sim.network.isCut(name))
    const hasLeader = connected.length > 1 && connected.some(({ peer }) => peer?.isLeading)
    // A task that a scale-down removes gets no new requests, however long it drains.
    const retained = sim.serving().filter(({ slot }) => sim.records.wanted.has(slot))
    const hasTask = retained.some((container) => !failed.includes(sim.hostOf(container)))
    if (sim.running().some(({ program }) => !isGood(program.version))) this.brokenAtMs = sim.time.nowMs
    this.#track(this.leaderless, down.length > 0 && !hasLeader)
    this.#track(this.gaps, !hasTask)
  }

  #track(periods: Period[], holds: boolean): void {
    const { nowMs } = this.#sim.time
    const open = periods.find(({ untilMs }) => untilMs > nowMs)
    if (holds && open === undefined) periods.push({ sinceMs: nowMs, untilMs: Number.POSITIVE_INFINITY })
    if (!holds && open !== undefined) open.untilMs = nowMs
  }
}

export function isUnplanned({ cause }: Outage): boolean {
  return cause === 'fault' || cause === 'stall'
}

/** The periods that were not over at that time. */
export function since<Each extends Period>(periods: readonly Each[], sinceMs: number): readonly Each[] {
  return periods.filter(({ untilMs }) => untilMs >= sinceMs)
}

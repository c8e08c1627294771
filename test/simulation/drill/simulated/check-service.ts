/**
 * Checks the availability guarantee ("service") of the simulated drill, a seeded chaos test. Each of the shop's servers (db,
 * cache, app and web) must have a healthy container that is reachable from `desk`, the operator's machine, unless the drill's
 * list of exceptions allows the outage.
 */
import type { HostName } from '../steps.js'
import type { Container } from './engine.js'
import { type Server, servers } from './programs.js'
import type { DrillSimulation } from './simulation.js'

export class ServiceChecker {
  readonly #sim: DrillSimulation
  /** Since when each server has had no healthy container. */
  readonly gaps = new Map<Server, number>()
  /** The host of each container, including removed ones. */
  readonly hostOf = new WeakMap<Container, HostName>()
  #isOpen = false

  constructor(sim: DrillSimulation) {
    this.#sim = sim
  }

  /** Outages are checked only between `open` and `close`. */
  open(): void {
    this.#isOpen = true
    this.check()
  }

  close(): void {
    this.#isOpen = false
    this.gaps.clear()
  }

  check(): void {
    if (!this.#isOpen) return
    const { time, checker, hosts } = this.#sim
    for (const { name, engine } of hosts) for (const container of engine.containers) this.hostOf.set(container, name)
    // The journal needs to know where each service runs, to decide which outages the fault of a host explains.
    checker.journal.see(
      hosts.flatMap(({ name: host, engine }) =>
        [...engine.containers].filter(({ state }) => state === 'healthy').map(({ program: { role } }) => ({ role, host })),
      ),
    )
    for (const role of servers) {
      const isServed = this.#sim.reaches('desk', role)
      if (!isServed && !this.gaps.has(role)) this.gaps.set(role, time.nowMs)
      const gapStartMs = this.gaps.get(role)
      if (isServed) this.gaps.delete(role)
      if (gapStartMs === undefined) continue
      // Fail the run unless a recent fault or operation explains the outage. The last argument makes each outage count once in
      // the report.
      if (!checker.journal.excuse('outage', { needs: [role], startMs: time.nowMs, gapStartMs }, `${role} ${gapStartMs}`))
        checker.breaks('service', `${role} has had no healthy container for ${(time.nowMs - gapStartMs) / 1_000} s`)
    }
  }
}

/**
 * Checks the data guarantee of the simulated drill, a seeded chaos test. The database and the cache start only on their own data
 * or a complete copy of it, unless the operator asks otherwise. Neither ever runs in two containers at once. A volume's `content`
 * is a number that changes with each write, so equal numbers mean equal data. `checker.breaks` fails the run.
 */
import type { HostName } from '../steps.js'
import { type Container, type Data, type Engine, isRunning } from './engine.js'
import type { Program } from './programs.js'
import type { DrillSimulation } from './simulation.js'

/** The host and the volume with which a service last started. */
interface DataOwner {
  readonly host: HostName
  readonly data: Data
  isDestroyed: boolean
}

export class DataChecker {
  readonly #sim: DrillSimulation
  readonly #owners = new Map<Program['role'], DataOwner>()

  constructor(sim: DrillSimulation) {
    this.#sim = sim
  }

  ownerOf(role: Program['role']): DataOwner | undefined {
    return this.#owners.get(role)
  }

  /** Called just before the container starts. */
  mounted({ host }: Engine, { program: { role } }: Container, data: Data): void {
    const { checker } = this.#sim
    checker.journal.recordHost(role, host)
    const owner = this.#owners.get(role) ?? { host, data, isDestroyed: false }
    this.#owners.set(role, owner.data === data ? owner : { host, data, isDestroyed: false })
    if (owner.data.content !== data.content)
      checker.breaks('data', `${role} starts on ${host} without its data, which was on ${owner.host}`)
    if (this.#sim.containers().some((other) => other.program.role === role && isRunning(other)))
      checker.breaks('data', `${role} starts on ${host} while another container of it runs`)
  }

  /** Called when a host's disk is destroyed. */
  destroyed({ host }: Engine): void {
    for (const owner of this.#owners.values()) owner.isDestroyed ||= owner.host === host
  }

  /** Called when the operator lets the service start with empty data. The run fails unless a fault explains the loss. */
  givenUp(role: Program['role']): void {
    const [{ checker }, owner] = [this.#sim, this.#owners.get(role)]
    if (owner !== undefined && !checker.journal.excuse('lost data', { hosts: [owner.host], startMs: checker.journal.calmAtMs }))
      checker.breaks('data', `${role} has lost its data on ${owner.host}`)
    this.#owners.delete(role)
  }
}

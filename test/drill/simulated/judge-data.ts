/** Data: the database and the cache run only on their own data or a complete copy of it, unless the operator asks otherwise, and never twice. */
import type { HostName } from '../steps.js'
import { type Container, type Data, type Engine, isRunning } from './engine.js'
import type { Program } from './programs.js'
import type { DrillSimulation } from './simulation.js'

interface Home {
  readonly host: HostName
  readonly data: Data
  isDestroyed: boolean
}

export class DataJudge {
  readonly #sim: DrillSimulation
  readonly #homes = new Map<Program['role'], Home>()

  constructor(sim: DrillSimulation) {
    this.#sim = sim
  }

  homeOf(role: Program['role']): Home | undefined {
    return this.#homes.get(role)
  }

  /** Called just before the container starts. */
  mounted({ host }: Engine, { program: { role } }: Container, data: Data): void {
    const { judge } = this.#sim
    judge.journal.recordHost(role, host)
    const home = this.#homes.get(role) ?? { host, data, isDestroyed: false }
    this.#homes.set(role, home.data === data ? home : { host, data, isDestroyed: false })
    if (home.data.content !== data.content)
      judge.breaks('data', `${role} starts on ${host} without its data, which was on ${home.host}`)
    if (this.#sim.containers().some((other) => other.program.role === role && isRunning(other)))
      judge.breaks('data', `${role} starts on ${host} while another container of it runs`)
  }

  destroyed({ host }: Engine): void {
    for (const home of this.#homes.values()) home.isDestroyed ||= home.host === host
  }

  /** The operator accepts a fresh start. */
  givenUp(role: Program['role']): void {
    const [{ judge }, home] = [this.#sim, this.#homes.get(role)]
    if (home !== undefined && !judge.journal.excuse('lost data', { hosts: [home.host], startMs: judge.journal.calmAtMs }))
      judge.breaks('data', `${role} has lost its data on ${home.host}`)
    this.#homes.delete(role)
  }
}

/**
 * Records the first guarantee ("promise") that is violated in the simulated drill, a seeded chaos test. The `check-*` files test
 * the guarantees against the simulated engines, and report to `breaks`.
 */
import { Journal } from '../checkers/journal.js'
import type { PromiseName } from '../transcript.js'
import { DataChecker } from './check-data.js'
import { ServiceChecker } from './check-service.js'
import type { Container, Data, Engine } from './engine.js'
import type { Program } from './programs.js'
import type { DrillSimulation } from './simulation.js'

export interface Broken {
  readonly promise: PromiseName
  readonly text: string
}

export class SimulationChecker {
  /** Records the injected faults, and decides which failures they explain. */
  readonly journal = new Journal(() => this.#sim.time.nowMs)
  /** Checks that the database and the cache start only on their own data. */
  readonly data: DataChecker
  /** Checks that every service has a healthy, reachable container. */
  readonly service: ServiceChecker
  /** The programs of jobs that did their work. */
  readonly completed: Program[] = []
  readonly broken = Promise.withResolvers<Broken>()
  readonly #sim: DrillSimulation

  constructor(sim: DrillSimulation) {
    this.#sim = sim
    this.data = new DataChecker(sim)
    this.service = new ServiceChecker(sim)
  }

  breaks(promise: Broken['promise'], text: string): void {
    this.#sim.record(`BROKEN ${promise}: ${text}`)
    this.broken.resolve({ promise, text })
  }

  /** Fails the run because of an unexpected error. */
  escaped(error: unknown): void {
    this.breaks('rest', `an error escaped: ${error instanceof Error ? error.stack : String(error)}`)
  }

  /** Called whenever a container changes state, or a host is disconnected or reconnected. */
  check(): void {
    this.service.check()
  }

  /** Called just before a container starts on this volume. */
  mounted(engine: Engine, container: Container, data: Data): void {
    this.data.mounted(engine, container, data)
  }
}

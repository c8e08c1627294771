import { messageOf } from '../../../base/errors.js'
import { type ControllerDeps, type ControllerLoop, controllerLoop } from './controller.js'
import type { ControllerHealth } from './health.js'
import type { Controller } from './leadership.js'

/**
 * Runs those of the leader's controllers (background reconcile loops) that do not depend on each other. If creating or starting
 * one throws, it is retried later.
 */
export class ControllerGroup implements Controller {
  readonly name = 'group'
  readonly #unstarted: Set<() => Controller>
  readonly #startup: ControllerLoop
  readonly #running: Controller[] = []

  constructor(deps: ControllerDeps, factories: readonly (() => Controller)[]) {
    this.#unstarted = new Set(factories)
    this.#startup = controllerLoop(deps, {
      name: 'startup',
      round: () => settleAll([...this.#unstarted].map((make) => this.#start(make))),
    })
  }

  start(): void {
    this.#startup.start()
  }

  /** Stops all controllers concurrently, so that a slow one does not keep the others running after leadership has ended. */
  stop(): Promise<void> {
    return settleAll([this.#startup, ...this.#running.toReversed()].map(async (each) => await each.stop()))
  }

  healths(): readonly ControllerHealth[] {
    return [this.#startup, ...this.#running].flatMap(({ health }) => health ?? [])
  }

  async #start(make: () => Controller): Promise<void> {
    const made = make()
    try {
      made.start()
    } catch (cause) {
      await made.stop()
      throw new Error(`${made.name}: ${messageOf(cause)}`, { cause })
    }
    this.#unstarted.delete(make)
    this.#running.push(made)
  }
}

/** Waits for all, and then throws the first error. */
async function settleAll(work: readonly Promise<void>[]): Promise<void> {
  for (const result of await Promise.allSettled(work)) if (result.status === 'rejected') throw result.reason
}

import { messageOf } from '../../../base/errors.js'
import type { KeeperHealth } from './health.js'
import { type ControllerDeps, type KeeperLoop, keeper } from './keeper.js'
import type { Keeper } from './leadership.js'

/** Runs keepers that do not depend on each other. A keeper that throws in its making or its start is made again later. */
export class KeeperGroup implements Keeper {
  readonly name = 'group'
  readonly #unstarted: Set<() => Keeper>
  readonly #startup: KeeperLoop
  readonly #running: Keeper[] = []

  constructor(deps: ControllerDeps, makers: readonly (() => Keeper)[]) {
    this.#unstarted = new Set(makers)
    this.#startup = keeper(deps, {
      name: 'startup',
      round: () => settleAll([...this.#unstarted].map((make) => this.#start(make))),
    })
  }

  start(): void {
    this.#startup.start()
  }

  /** All stop at once, so that a slow keeper keeps no other at work after the term. */
  stop(): Promise<void> {
    return settleAll([this.#startup, ...this.#running.toReversed()].map(async (each) => await each.stop()))
  }

  healths(): readonly KeeperHealth[] {
    return [this.#startup, ...this.#running].flatMap(({ health }) => health ?? [])
  }

  async #start(make: () => Keeper): Promise<void> {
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

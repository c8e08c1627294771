import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { isEphemeralWorker, type Node } from '../../model/node.js'
import { isRestoredNode } from '../../model/restored-node.js'
import { missedForMs } from '../../orchestrator/index.js'
import type { Store } from '../../store/store.js'
import type { Keeper } from './leadership.js'

export interface EphemeralKeeperWorld {
  readonly store: Pick<Store, 'view' | 'submit' | 'time'>
  readonly clock: Clock
  readonly logger: Logger
  /** Milliseconds since this leader last had contact with the node, on its monotonic clock. */
  silence(node: string): number
}

/** How long a down ephemeral worker stays listed, so that operators can see what happened to it. */
export const shownMs = 24 * 3_600_000
const lookMs = 600_000

/** Deletes long-dead workers that had no data directory. Each restart creates a new node, so their records would pile up. */
export class EphemeralKeeper implements Keeper {
  readonly name = 'ephemeral nodes'
  readonly #world: EphemeralKeeperWorld
  #cancel: (() => void) | undefined
  #work: Promise<void> = Promise.resolve()

  constructor(world: EphemeralKeeperWorld) {
    this.#world = world
  }

  start(): void {
    this.#work = this.#look()
    this.#cancel = this.#world.clock.after(lookMs, () => this.start())
  }

  async stop(): Promise<void> {
    this.#cancel?.()
    await this.#work
  }

  /** Never rejects. The next pass finds any nodes that could not be deleted. */
  async #look(): Promise<void> {
    const { store, logger, silence } = this.#world
    const nowMs = store.time.now()
    const isOld = ({ stateAtMs }: Node): boolean => stateAtMs + shownMs <= nowMs
    const gone = [...store.view().nodes()].filter(
      (node) =>
        isEphemeralWorker(node) &&
        !isRestoredNode(node) &&
        node.state === 'down' &&
        isOld(node) &&
        silence(node.id) >= missedForMs,
    )
    if (gone.length === 0) return
    try {
      await store.submit([{ op: 'nodes.forget', nodes: gone.map(({ id }) => id) }], { by: 'leader' })
      logger.info({ nodes: gone.map(({ name }) => name) }, 'workers without a directory, down for a day, are forgotten')
    } catch (error) {
      logger.warn({ error: messageOf(error) }, 'workers that are gone could not be forgotten; trying again')
    }
  }
}

import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { isEphemeralWorker, type Node } from '../../model/node.js'
import { isRestoredNode } from '../../model/restored-node.js'
import { missedForMs, unlessPutBack } from '../../orchestrator/index.js'
import type { Store } from '../../store/store.js'
import type { Duty } from './leadership.js'

export interface EphemeralKeeperWorld {
  readonly store: Pick<Store, 'view' | 'submit'>
  readonly clock: Clock
  readonly logger: Logger
  /** Milliseconds for which this leader has missed a node, by its monotonic clock. */
  silence(node: string): number
}

/** So long one that is down is still shown, for who wants to know what became of it. */
export const shownMs = 24 * 3_600_000
const lookMs = 600_000

/** Forgets workers that kept nothing and are long gone: each start of such a one is a new node, and they would pile up. */
export class EphemeralKeeper implements Duty {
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

  /** Never rejects: whom it could not forget now it finds again. */
  async #look(): Promise<void> {
    const { store, clock, logger, silence } = this.#world
    const nowMs = clock.wallMs()
    const isOld = ({ stateAtMs }: Node): boolean => unlessPutBack(stateAtMs + shownMs, stateAtMs, nowMs) <= nowMs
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

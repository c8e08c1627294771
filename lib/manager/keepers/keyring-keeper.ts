import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import type { Store } from '../../store/store.js'
import type { JoinServer } from '../joining/join-server.js'
import type { Keeper } from './leadership.js'

export interface KeyringKeeperWorld {
  readonly store: Pick<Store, 'view' | 'onChange'>
  readonly desk: Pick<JoinServer, 'rotationDueInMs' | 'rotateKeyring'>
  readonly clock: Clock
  readonly logger: Logger
}

/** The delay before retrying a rotation that failed to commit. */
const againMs = 5_000
/** The longest time between checks. Timers pause while a host is suspended, but the wall clock advances. */
const lookMs = 60_000

/** Creates the first datagram keys and rotates them on schedule, or sooner after a node is removed. */
export class KeyringKeeper implements Keeper {
  readonly name = 'keyring'
  readonly #world: KeyringKeeperWorld
  #unwatch: (() => void) | undefined
  #cancel: (() => void) | undefined
  #work: Promise<void> | undefined
  /** The deadline of the next rotation on the monotonic clock. Setting the wall clock back must not postpone a rotation. */
  #dueMs = Number.POSITIVE_INFINITY

  constructor(world: KeyringKeeperWorld) {
    this.#world = world
  }

  start(): void {
    this.#dueMs = Number.POSITIVE_INFINITY
    this.#unwatch = this.#world.store.onChange((changes) => {
      if (changes.length === 0 || changes.some(({ kind }) => kind === 'cluster')) this.#look()
    })
    this.#look()
  }

  async stop(): Promise<void> {
    this.#unwatch?.()
    this.#unwatch = undefined
    this.#cancel?.()
    await this.#work
  }

  #look(): void {
    const { store, desk, clock } = this.#world
    if (this.#work !== undefined || store.view().cluster === undefined) return
    const nowMs = clock.now()
    this.#dueMs = Math.min(this.#dueMs, nowMs + desk.rotationDueInMs)
    if (this.#dueMs > nowMs) this.#lookIn(Math.min(this.#dueMs - nowMs, lookMs))
    else this.#work = this.#rotate()
  }

  #lookIn(delayMs: number): void {
    this.#cancel?.()
    if (this.#unwatch !== undefined) this.#cancel = this.#world.clock.after(delayMs, () => this.#look())
  }

  /** Never rejects. */
  async #rotate(): Promise<void> {
    const { desk, logger } = this.#world
    try {
      await desk.rotateKeyring()
      this.#dueMs = Number.POSITIVE_INFINITY
      this.#work = undefined
      if (this.#unwatch !== undefined) this.#look()
    } catch (error) {
      this.#work = undefined
      logger.warn({ error: messageOf(error) }, 'the datagram keys could not be rotated; trying again')
      this.#lookIn(againMs)
    }
  }
}

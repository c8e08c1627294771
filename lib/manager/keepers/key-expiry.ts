import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { pause } from '../../base/pause.js'
import type { Store } from '../../store/store.js'
import type { Keeper } from './leadership.js'

interface KeyExpiryWorld {
  readonly store: Pick<Store, 'view' | 'submit' | 'time' | 'onChange'>
  readonly clock: Clock
  readonly logger: Logger
}

/** A larger command would hold the event loop of every manager for more than a few milliseconds. */
const keysPerCommand = 1_000
/** Keys that expire within this time share a command. A longer time lets keys outlive their `ttlMs` noticeably. */
const gatherMs = 20
/** The leader's time can jump ahead of a timer, for example after a suspend. */
const sleepMsMax = 60_000
const retryMs = 500

/** Deletes keys whose time to live has run out. */
export class KeyExpiry implements Keeper {
  readonly name = 'key expiry'
  readonly #world: KeyExpiryWorld
  readonly #stopping = new AbortController()
  #sleep = new AbortController()
  #nextAtMs = Number.POSITIVE_INFINITY
  #work: Promise<void> = Promise.resolve()

  constructor(world: KeyExpiryWorld) {
    this.#world = world
  }

  start(): void {
    const unlisten = this.#world.store.onChange((changes) => {
      for (const change of changes) {
        const atMs = change.kind === 'kv' && change.type === 'set' ? change.object.expiresAtMs : undefined
        if (atMs !== undefined && atMs < this.#nextAtMs) return this.#sleep.abort()
      }
    })
    this.#work = this.#run().finally(unlisten)
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#sleep.abort()
    await this.#work
  }

  async #run(): Promise<void> {
    const { store, clock } = this.#world
    while (!this.#stopping.signal.aborted) {
      const [next] = store.view().keyLifetimes.expiring()
      this.#nextAtMs = next?.expiresAtMs ?? Number.POSITIVE_INFINITY
      this.#sleep = new AbortController()
      const leftMs = this.#nextAtMs - store.time.now()
      if (leftMs <= 0) await this.#expire()
      else await pause(clock, Math.min(Math.max(leftMs, gatherMs), sleepMsMax), this.#sleep.signal)
    }
  }

  async #expire(): Promise<void> {
    const { store, clock, logger } = this.#world
    const { signal } = this.#stopping
    try {
      await store.submit([{ op: 'kv.expire', count: keysPerCommand }], { by: 'leader', signal })
    } catch (error) {
      logger.debug({ error: messageOf(error) }, 'expired keys could not be deleted; trying again')
      await pause(clock, retryMs, signal)
    }
  }
}

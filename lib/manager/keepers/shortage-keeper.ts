import type { Clock } from '../../base/clock.js'
import { deferred } from '../../base/deferred.js'
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { pause } from '../../base/pause.js'
import { planShortages, type Reconciler } from '../../orchestrator/index.js'
import type { Store } from '../../store/store.js'
import type { Keeper } from './leadership.js'

interface ShortageWorld {
  readonly store: Pick<Store, 'view' | 'submit' | 'onChange' | 'time'>
  readonly clock: Clock
  readonly logger: Logger
  readonly reconciler: Pick<Reconciler, 'why'>
}

/** With the limit below, this pause bounds the entries in the log, however often the amounts change. */
const roundMs = 1_000
const servicesPerRound = 100

/** Records which services lack nodes. It sleeps while no task changes. */
export class ShortageKeeper implements Keeper {
  readonly name = 'shortages'
  readonly #world: ShortageWorld
  readonly #stopping = new AbortController()
  #changed = deferred()
  #work: Promise<void> = Promise.resolve()

  constructor(world: ShortageWorld) {
    this.#world = world
  }

  start(): void {
    const unlisten = this.#world.store.onChange((changes) => {
      if (changes.some(({ kind }) => kind !== 'kv')) this.#changed.resolve()
    })
    this.#work = this.#run().finally(unlisten)
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#changed.resolve()
    await this.#work
  }

  async #run(): Promise<void> {
    const { store, clock, logger, reconciler } = this.#world
    const { signal } = this.#stopping
    for (await pause(clock, roundMs, signal); !signal.aborted; await pause(clock, roundMs, signal)) {
      this.#changed = deferred()
      const { ops, isOpen } = planShortages(store.view(), store.time.now(), ({ handle }) => reconciler.why(handle) !== undefined)
      try {
        if (ops.length > 0) await store.submit(ops.slice(0, servicesPerRound), { by: 'leader', signal })
        else if (!isOpen) await this.#changed.promise
      } catch (error) {
        logger.debug({ error: messageOf(error) }, 'a shortage could not be recorded; trying again')
      }
    }
  }
}

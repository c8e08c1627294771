import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { findLevel, levelOf } from '../../model/level.js'
import type { Store } from '../../store/store.js'
import type { Keeper } from './leadership.js'
import { levelOp } from './level-op.js'

export interface LevelKeeperWorld {
  readonly store: Pick<Store, 'view' | 'onChange' | 'submit'>
  readonly clock: Clock
  readonly logger: Logger
  readonly expect?: number | undefined
}

/** The delay before retrying a level change that failed to commit. */
const againMs = 1_000

/** Raises the cluster's feature level once all managers support the next level, unless an operator has put it on hold. */
export class LevelKeeper implements Keeper {
  readonly name = 'level'
  readonly #world: LevelKeeperWorld
  #unwatch: (() => void) | undefined
  #cancel: (() => void) | undefined
  #work: Promise<void> | undefined
  #isBehind = false

  constructor(world: LevelKeeperWorld) {
    this.#world = world
  }

  start(): void {
    this.#unwatch = this.#world.store.onChange((changes) => {
      if (changes.length === 0 || changes.some(({ kind }) => kind === 'node' || kind === 'cluster')) this.#look()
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
    this.#isBehind = this.#work !== undefined
    if (this.#isBehind || this.#unwatch === undefined) return
    const view = this.#world.store.view()
    if (view.cluster === undefined) return
    const finding = findLevel(view.cluster, view.nodes())
    if (finding.type === 'rise') this.#work = this.#raise(finding.level)
  }

  /** Never rejects. */
  async #raise(level: number): Promise<void> {
    const { store, clock, logger, expect } = this.#world
    const { cluster } = store.view()
    const managers = [...store.view().nodes()].filter(({ role }) => role === 'manager')
    const founders = managers.filter(({ createdAtMs }) => createdAtMs === cluster?.createdAtMs)
    const isEphemeral = (founders.length > 0 ? founders : managers).some((each) => each.isEphemeral === true)
    try {
      await store.submit([levelOp(level, { from: levelOf(cluster), wallMs: clock.wallMs(), expect, isEphemeral })], {
        by: 'leader',
      })
      logger.info(
        { level },
        'all managers understand the next level: new commands may be used, and older releases may not manage',
      )
    } catch (error) {
      logger.debug({ error: messageOf(error) }, 'the level could not be raised; trying again')
      this.#isBehind = false
      if (this.#unwatch !== undefined) this.#cancel = clock.after(againMs, () => this.#look())
    }
    this.#work = undefined
    if (this.#isBehind) this.#look()
  }
}

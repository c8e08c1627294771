import { setMaxListeners } from 'node:events'
import { isDeepStrictEqual } from 'node:util'
import { abortable } from '../../base/abort.js'
import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { pause } from '../../base/pause.js'
import { headOf } from '../../contract/call-options.js'
import type { NamespaceRef } from '../../model/namespace.js'
import type { Store } from '../../store/store.js'
import type { ControlServer } from '../control/control-server.js'
import { listWithinMs } from '../control/volumes.js'
import type { Engines } from '../engines/engines.js'
import type { Keeper } from '../keepers/leadership.js'
import { awaitedNodes, isDataGivenUp, nextPurgeOps, volumeHolders } from './purge-plan.js'

interface PurgeWorld {
  readonly store: Pick<Store, 'view' | 'submit' | 'time' | 'onWrite'>
  readonly control: Pick<ControlServer, 'carryOut'>
  readonly engines: Pick<Engines, 'ask'>
  readonly clock: Clock
  readonly logger: Logger
}

/** Between two looks at tasks that are stopping. After an error the pause doubles, because each attempt asks every engine. */
const pauseMs = { least: 200, most: 15_000 }
const removeWithinMs = 120_000

/** Empties and removes the namespaces that are being purged. Each has its own loop, so that none waits for another. */
export class PurgeKeeper implements Keeper {
  readonly name = 'purges'
  readonly #world: PurgeWorld
  readonly #stopping = new AbortController()
  readonly #loops = new Map<string, Promise<void>>()
  #unlisten: (() => void) | undefined

  constructor(world: PurgeWorld) {
    this.#world = world
    setMaxListeners(0, this.#stopping.signal)
  }

  start(): void {
    this.#unlisten = this.#world.store.onWrite(['namespace'], () => this.#look())
    this.#look()
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#unlisten?.()
    await Promise.all(this.#loops.values())
  }

  #look(): void {
    for (const { id, name, isPurging } of this.#world.store.view().namespaces())
      if (isPurging && !this.#loops.has(id))
        this.#loops.set(
          id,
          this.#purge({ id, name }).finally(() => this.#loops.delete(id)),
        )
  }

  async #purge(namespace: NamespaceRef): Promise<void> {
    const { clock, logger } = this.#world
    const { signal } = this.#stopping
    // The first pause also leaves the store's listener, which must not submit.
    for (let [waitMs, errors] = [0, 0]; this.#isDue(namespace); ) {
      await pause(clock, waitMs, signal)
      try {
        waitMs = await abortable(this.#step(namespace), signal, 'purge')
      } catch (error) {
        if (++errors === 5) logger.warn({ namespace: namespace.name, why: messageOf(error) }, 'a namespace cannot be removed yet')
        waitMs = Math.min(pauseMs.most, pauseMs.least * 2 ** errors)
      }
    }
  }

  /** A later namespace may have the same name. */
  #isDue({ id, name }: NamespaceRef): boolean {
    return !this.#stopping.signal.aborted && this.#world.store.view().namespace(name)?.id === id
  }

  /** Resolves with the pause before the next step. */
  async #step(namespace: NamespaceRef): Promise<number> {
    const { store, clock } = this.#world
    const plan = () => (this.#isDue(namespace) ? nextPurgeOps(store.view(), namespace.name, clock.wallMs()) : 'wait')
    const ops = plan()
    if (ops === 'wait') return pauseMs.least
    if (ops.length > 0) await store.submit(ops, { by: 'leader', signal: this.#stopping.signal })
    else await this.#finish(namespace)
    // Apply may skip an operation, and repeating it at once would flood the log.
    return isDeepStrictEqual(plan(), ops) ? pauseMs.least : 0
  }

  /** A volume that cannot be deleted yet does not keep the others. */
  async #finish(namespace: NamespaceRef): Promise<void> {
    const { store, control, engines } = this.#world
    const head = () => ({
      ...headOf('purge', { signal: this.#stopping.signal, deadlineMs: removeWithinMs }),
      namespace: namespace.name,
    })
    // The list of volumes leaves out an engine that does not answer.
    const holders = volumeHolders(store.view(), namespace.name, store.time.now())
    const answers = await Promise.allSettled(
      holders.map(({ id }) => engines.ask(id, 'listVolumes', {}, listWithinMs, this.#stopping.signal)),
    )
    const failures: unknown[] = answers.flatMap((answer) => (answer.status === 'rejected' ? answer.reason : []))
    for (const { name, node = '' } of (await control.carryOut('volumes.list', {}, head())).items) {
      if (!this.#isDue(namespace)) return
      const force = isDataGivenUp(store.view(), node, store.time.now())
      await control.carryOut('volumes.remove', { name, force }, head()).catch((error: unknown) => failures.push(error))
    }
    if (failures.length > 0) throw failures[0]
    const [awaited] = awaitedNodes(store.view(), namespace.name, store.time.now())
    if (awaited !== undefined) throw new Error(`node ${awaited.name} still has some of its data`)
    if (this.#isDue(namespace)) await store.submit([{ op: 'namespace.remove', name: namespace.name }], { by: 'leader' })
  }
}

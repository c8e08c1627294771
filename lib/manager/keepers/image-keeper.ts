import type { Clock } from '../../base/clock.js'
import { type Scoped, scopedImage } from '../../model/scope.js'
import { engineNameOf } from '../../model/stored-image.js'
import { scopedIn } from '../../store/nouns/namespace/queries.js'
import { releasedSpecs } from '../../store/nouns/release/queries.js'
import type { Store } from '../../store/store.js'
import type { View } from '../../store/view.js'
import type { Pin } from '../engines/choose-pin.js'
import type { Engines } from '../engines/engines.js'
import type { Keeper } from './leadership.js'

/** The pause before a round, which gathers changes. It doubles up to `idleMs` while a node has images left that it cannot remove. */
const firstPauseMs = 1_000
/** A round at this interval finds images that were built but never deployed. */
const idleMs = 3_600_000
const pruneWithinMs = 120_000

/** The references and ids of the images of each service's present, previous and kept versions, and of the stacks' releases. Pure. */
function neededImages(view: View): readonly string[] {
  const needed = new Set<string>()
  const keep = (owner: Scoped, spec: { readonly task: Pin } | undefined): void => {
    const { image = '', localImage } = spec?.task ?? {}
    for (const name of [image, ...Object.values(localImage?.ids ?? {})]) if (name !== '') needed.add(name)
    if (localImage?.stored !== undefined) needed.add(engineNameOf(owner, localImage))
    if (image !== '') needed.add(scopedImage(owner, image))
  }
  for (const service of view.services()) {
    const owner = view.spec(service.id, service.specVersion)?.task ?? {}
    const kept = (service.kept ?? []).map(({ specVersion }) => view.spec(service.id, specVersion))
    for (const spec of [service.spec, service.previous, ...kept]) keep(owner, spec)
  }
  for (const { namespace, spec } of releasedSpecs(view)) keep(scopedIn(view, namespace), spec)
  return [...needed].sort()
}

/** Sends the list of needed images to every engine. Each node then removes the other images that the cluster brought. */
export class ImageKeeper implements Keeper {
  readonly name = 'images'
  readonly #store: Pick<Store, 'view' | 'onChange' | 'onWrite'>
  readonly #clock: Clock
  readonly #engines: Engines
  readonly #stopping = new AbortController()
  /** The nodes that have nothing left to remove under the list `#sent`. */
  readonly #clean = new Set<string>()
  #sent = ''
  #pauseMs = idleMs
  #cancel: (() => void) | undefined
  #undo: readonly (() => void)[] = []
  #work: Promise<void> = Promise.resolve()

  constructor(store: Pick<Store, 'view' | 'onChange' | 'onWrite'>, clock: Clock, engines: Engines) {
    this.#store = store
    this.#clock = clock
    this.#engines = engines
  }

  start(): void {
    const unsubscribe = this.#store.onChange((changes) => {
      for (const change of changes) {
        // A service may come and go between two rounds, which leaves the list as it was.
        if (change.kind === 'service' && change.type === 'removed' && change.was.spec.task.image !== undefined) this.#sent = ''
        if (change.kind === 'service' || change.kind === 'node') this.#schedule(firstPauseMs)
      }
    })
    this.#undo = [unsubscribe, this.#store.onWrite(['namespace'], () => this.#schedule(firstPauseMs))]
    this.#schedule(firstPauseMs)
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    for (const undo of this.#undo) undo()
    this.#cancel?.()
    await this.#work
  }

  /** Keeps a timer that has a shorter pause. */
  #schedule(pauseMs: number): void {
    if (this.#stopping.signal.aborted || (this.#cancel !== undefined && this.#pauseMs <= pauseMs)) return
    this.#cancel?.()
    this.#pauseMs = pauseMs
    this.#cancel = this.#clock.after(pauseMs, () => {
      this.#cancel = undefined
      this.#work = this.#work.then(() => this.#round(pauseMs))
    })
  }

  async #round(pauseMs: number): Promise<void> {
    const { signal } = this.#stopping
    const nodes = this.#engines.nodes()
    if (nodes.length === 0 || signal.aborted) return
    const view = this.#store.view()
    const wanted = {
      keep: neededImages(view),
      namespaces: Array.from(view.namespaces(), ({ name }) => name),
      restoredFrom: view.cluster?.restoredFrom ?? [],
    }
    const list = JSON.stringify(wanted)
    if (list !== this.#sent || pauseMs === idleMs) this.#clean.clear()
    this.#sent = list
    const due = nodes.filter(({ id }) => !this.#clean.has(id))
    for (const { node, answer } of await this.#engines.askAll(due, 'pruneImages', wanted, pruneWithinMs, signal))
      if (answer.isDone) this.#clean.add(node.id)
    this.#schedule(due.every(({ id }) => this.#clean.has(id)) ? idleMs : Math.min(idleMs, 2 * pauseMs))
  }
}

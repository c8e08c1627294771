import type { Clock } from '../../base/clock.js'
import type { SlotVolume } from '../../drivers/engine-store.js'
import { softwareOf } from '../../model/level.js'
import type { Node } from '../../model/node.js'
import { isPath, marksLevel, mountAround, sourceOf, unseenMark } from '../../model/volume.js'
import type { Change } from '../../store/changes.js'
import type { Op } from '../../store/command.js'
import { boundVolumesOfTask, hasMarks, homeOf } from '../../store/nouns/volume/queries.js'
import type { Store } from '../../store/store.js'
import type { View } from '../../store/view.js'
import { type Engines, lookUpMs } from '../engines/engines.js'
import type { Keeper } from './leadership.js'

/** The pause before a round. Until the round, a new volume cannot be told from its replacement; a shorter pause gathers less. */
const firstPauseMs = 100
/** The pause doubles up to this while work is left, such as a volume that a container still holds. */
const pauseMaxMs = 600_000
const removeWithinMs = 60_000

/** True if the volume's slot is gone. A restored service has no tasks at first, but its slots will come. Pure. */
export function hasLostItsSlot(view: View, { service: id, slot, path }: SlotVolume): boolean {
  const service = view.service(id)
  const mode = service && view.spec(id, service.specVersion)?.mode
  if (service === undefined || mode === undefined) return true
  // The user takes such a VOLUME for a part of the named volume, which outlasts its slot.
  if (path !== undefined && mountAround(path, service.spec.task.mounts) !== undefined) return false
  // Below level 6 no slot is parked, so the autoscaler's service keeps all its data.
  if (service.autoscaled !== undefined || service.parked?.some((each) => each.slot === slot)) return false
  if (mode.isGlobal || [...view.tasksOfSlot(id, slot)].some(({ desired }) => desired !== 'remove')) return false
  if (slot > mode.replicas) return true
  const kept = [...view.tasksOfService(id)].filter(({ desired }) => desired !== 'remove')
  return new Set(kept.map((task) => task.slot)).size >= mode.replicas
}

/** Records the marks of bound data, and removes the image volumes of slots that are gone. */
export class VolumeKeeper implements Keeper {
  readonly name = 'volumes'
  readonly #store: Pick<Store, 'view' | 'onChange' | 'submit'>
  readonly #clock: Clock
  readonly #engines: Engines
  readonly #stopping = new AbortController()
  /** The nodes that have no volume of a lost slot. */
  #clean = new Set<string>()
  #pauseMs = pauseMaxMs
  #cancel: (() => void) | undefined
  #unsubscribe: (() => void) | undefined
  #work: Promise<void> = Promise.resolve()

  constructor(store: Pick<Store, 'view' | 'onChange' | 'submit'>, clock: Clock, engines: Engines) {
    this.#store = store
    this.#clock = clock
    this.#engines = engines
  }

  start(): void {
    this.#unsubscribe = this.#store.onChange((changes) => {
      for (const change of changes) this.#notice(change)
    })
    this.#schedule(firstPauseMs)
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#unsubscribe?.()
    this.#cancel?.()
    await this.#work
  }

  #notice(change: Change): void {
    if (change.kind === 'cluster' || change.kind === 'node') this.#schedule(firstPauseMs)
    if (change.kind !== 'task') return
    const view = this.#store.view()
    const { service, specVersion, desired } = change.type === 'set' ? change.object : change.was
    if (change.type === 'set') {
      if (view.spec(service, specVersion)?.task.mounts !== undefined) this.#schedule(firstPauseMs)
    } else if (desired === 'remove' && (view.service(service)?.spec.task.image !== undefined || !view.service(service))) {
      this.#clean = new Set()
      this.#schedule(firstPauseMs)
    }
  }

  /** Keeps a timer that has a shorter pause. */
  #schedule(pauseMs: number): void {
    if (this.#stopping.signal.aborted || (this.#cancel !== undefined && this.#pauseMs <= pauseMs)) return
    this.#cancel?.()
    this.#pauseMs = pauseMs
    this.#cancel = this.#clock.after(pauseMs, () => {
      // No further round is queued until this one begins.
      this.#pauseMs = 0
      this.#work = this.#work.then(() => this.#round(pauseMs))
    })
  }

  async #round(pauseMs: number): Promise<void> {
    this.#cancel = undefined
    if (this.#stopping.signal.aborted) return
    const nodes = this.#engines.nodes().filter((node) => (softwareOf(node)?.level ?? 1) >= marksLevel)
    // A node that fails is asked again in the next round.
    const results = await Promise.allSettled(nodes.flatMap((node) => [this.#mark(node), this.#prune(node)]))
    if (results.some((result) => result.status === 'rejected' || !result.value)) this.#schedule(Math.min(pauseMaxMs, 2 * pauseMs))
  }

  /** Resolves with false if some data is still to appear. */
  async #mark({ id: node }: Node): Promise<boolean> {
    const { signal } = this.#stopping
    const view = this.#store.view()
    if (!hasMarks(view)) return true
    const unmarked = [...view.volumes()].filter(({ name, mark }) => mark === undefined && homeOf(view, name)?.node === node)
    const tasks = unmarked.length === 0 ? [] : [...view.tasksOfNode(node)]
    const usedIn = (state: string) =>
      new Set(tasks.flatMap((task) => (task.observed === state ? boundVolumesOfTask(view, task) : [])))
    const [starting, running] = [usedIn('starting'), usedIn('running')]
    const due = unmarked.filter(({ name, hasData, awaits }) => (hasData && awaits !== 'creation') || starting.has(name))
    if (due.length === 0) return true
    const sources = due.map(({ name }) => sourceOf(name))
    const findings = await this.#engines.ask(node, 'inspectData', { sources }, lookUpMs, signal)
    const ops = due.flatMap(({ name }, index): Op[] => {
      const finding = findings[index]
      const mark = finding?.state === 'present' ? finding.mark : isPath(name) && running.has(name) ? unseenMark : undefined
      const isOpen = this.#store.view().volume(name)?.mark === undefined
      return mark !== undefined && isOpen ? [{ op: 'volume.mark', name, node, mark }] : []
    })
    if (ops.length > 0) await this.#store.submit(ops, { by: 'leader', signal })
    return ops.length === due.length
  }

  async #prune({ id: node }: Node): Promise<boolean> {
    const { signal } = this.#stopping
    const clean = this.#clean
    if (clean.has(node)) return true
    for (const volume of await this.#engines.ask(node, 'listSlotVolumes', {}, lookUpMs, signal)) {
      if (hasLostItsSlot(this.#store.view(), volume))
        await this.#engines.ask(node, 'removeVolume', { name: volume.name }, removeWithinMs, signal)
    }
    clean.add(node)
    return true
  }
}

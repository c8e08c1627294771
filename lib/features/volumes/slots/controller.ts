/**
 * Runs on the leader, and manages "slot volumes": those that skein creates for the image VOLUMEs and anonymous mounts of one
 * replica (slot). A "survey" lists a node's slot volumes, and an "inspection" checks whether one is empty or holds a database,
 * which ties its task to the node.
 *
 * A volume in use is recorded as an automatic "binding". One that is no longer used is "retired": kept for a restore, and
 * recorded as a `DataCopy` in the `spare` table.
 */
import type { ControlDeps } from '../../../control/manager/api/deps.js'
import {
  type ControllerLoop,
  type ControllerRound,
  controllerLoop,
  type NextRound,
} from '../../../control/manager/controllers/controller.js'
import { isOrdinary } from '../../../control/manager/controllers/health.js'
import { lookUpMs } from '../../../control/manager/engines/engines.js'
import { chunksOf } from '../../../control/orchestrator/chunks.js'
import type { DataCopy } from '../../../model/data/transfer.js'
import { sourceOf, type VolumeBinding } from '../../../model/data/volume.js'
import type { Node } from '../../../model/nodes/node.js'
import type { Op } from '../../../protocol/store/command.js'
import { nodeOfCopy, occupantOf } from '../../../protocol/store/resources/transfer/queries.js'
import { volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import { recordsSlotVolumes } from '../../../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { RecordChange } from '../../../protocol/store/watch/changes.js'
import type { SlotVolume } from '../../../runtime/drivers/engine-store.js'
import { expiringIn, inOrderOfEviction } from './bounds.js'
import { planSlotVolumes } from './plan.js'
import {
  automaticOn,
  inspectionOps,
  isCandidate,
  isReceiving,
  isRecordable,
  measuredOps,
  recordedBySource,
  retiredOn,
  surveyOps,
} from './survey.js'
import { hasLostItsSlot, hasStarted, isActivelyRunning, usersOf } from './volume-use.js'

type Deps = Pick<ControlDeps, 'store' | 'engines'>

interface InspectionTimes {
  readonly firstMs: number
  readonly lastMs: number
  readonly usedAtMs: number | undefined
}

/**
 * `candidate` is the interval for volumes that may come to hold a database. If the node dies before an inspection has found the
 * database, the task fails over without it. An empty volume raises no alert until an inspection finds data.
 */
const inspectIntervalMs = { first: 1_000, candidate: 5_000, empty: 60_000 }
/**
 * Nodes with retired volumes are surveyed more often, because they may delete them for space. `awaited` is the first retry delay,
 * as when a container keeps a volume from being measured.
 */
const surveyMs = { awaited: 2_000, withRetired: 30_000, other: 600_000 }
const gatherMs = 200
/** A full inspection walks all files. */
const responseTimeoutMs = 600_000

/** Keeps the records of the slots' own volumes in step with the tasks and the engines. */
export class SlotVolumeController {
  readonly loop: ControllerLoop
  readonly #deps: ControlDeps
  /** By node, when its last survey began, and for which state of the tables. */
  readonly #surveys = new Map<string, { readonly atMs: number; readonly state: string; readonly failures: number }>()
  /** By node, the list of retired volumes that was last sent to it. */
  readonly #reported = new Map<string, string>()
  /** By binding, the first and the last inspection since a task was last given the volume. */
  #inspectionTimes = new Map<string, InspectionTimes>()
  /** Counts the removed tasks that may have left a volume without a record. */
  #removals = 0

  constructor(deps: ControlDeps) {
    this.#deps = deps
    this.loop = controllerLoop(deps, {
      name: 'slot volumes',
      wakeOn: (change) => this.#notice(change),
      subscribe: (wake) => [deps.store.onWrite(['volume', 'spare', 'transfer', 'namespace'], wake)],
      gatherMs,
      round: (round) => this.#round(round),
    })
  }

  /** Whether the change should start a round. It also counts removed tasks, which makes new surveys due. */
  #notice(change: RecordChange): boolean {
    const view = this.#deps.store.view()
    if (change.kind === 'service') return view.hasVolumes || !isEmpty(view.dataCopies())
    if (change.kind !== 'task') return change.kind === 'cluster' || change.kind === 'node'
    if (change.type === 'set') return !isEmpty(view.automaticVolumes())
    const service = view.service(change.was.service)
    const mayLeaveVolume = change.was.desired === 'remove' && (service === undefined || service.imageVolumesVersion !== undefined)
    if (mayLeaveVolume) this.#removals++
    return mayLeaveVolume || !isEmpty(view.automaticVolumes())
  }

  async #round({ view, submit }: ControllerRound): Promise<NextRound> {
    for (const ops of chunksOf(planSlotVolumes(view, this.#deps.store.time.now()))) await submit(ops)
    const nodes = this.#deps.engines.nodes()
    const automatic = byNode(view.automaticVolumes(), ({ name }) => volumeOwnerOf(view, name)?.node)
    const retired = byNode(view.dataCopies(), (copy) =>
      copy.retired && !copy.isDropped ? nodeOfCopy(view, copy)?.id : undefined,
    )
    this.#inspectionTimes = new Map(
      [...this.#inspectionTimes].filter(([name, { usedAtMs }]) => view.volume(name)?.automatic?.usedAtMs === usedAtMs),
    )
    for (const id of this.#surveys.keys()) if (view.node(id) === undefined) this.#forget(id)
    const waitsMs = nodes.flatMap((node) => [
      this.#survey(node, retired.get(node.id) ?? []),
      this.#inspectDue(view, node, automatic.get(node.id) ?? []),
    ])
    return nodes.length === 0 ? undefined : { againMs: Math.max(gatherMs, Math.min(...waitsMs)) }
  }

  /** Begins a survey if one is due. Returns the time until the next. */
  #survey(node: Node, retired: readonly DataCopy[]): number {
    const { id, stateAtMs } = node
    const nowMs = this.#deps.clock.now()
    const state = [stateAtMs, this.#removals, ...retired.map(stateOf)].join()
    const last = this.#surveys.get(id)
    const failures = last?.state === state ? last.failures : 0
    const usualMs = retired.length > 0 ? surveyMs.withRetired : surveyMs.other
    const everyMs = failures === 0 ? usualMs : Math.min(usualMs, surveyMs.awaited * 2 ** (failures - 1))
    if (last?.state === state && nowMs < last.atMs + everyMs) return last.atMs + everyMs - nowMs
    this.loop.spawn(`survey ${id}`, async () => {
      const isDone = await this.#reconcileNode(node).catch((error: unknown) =>
        isOrdinary(error) ? false : Promise.reject(error),
      )
      this.#surveys.set(id, { atMs: this.#deps.clock.now(), state, failures: isDone ? 0 : failures + 1 })
      this.loop.wake()
    })
    return usualMs
  }

  /** Resolves with false if work is left, such as a volume that a container still holds. */
  async #reconcileNode(node: Node): Promise<boolean> {
    const { store, engines } = this.#deps
    const { signal, submit } = this.loop
    const found = await surveyNode(this.#deps, node, submit, signal)
    if (found === undefined)
      return await this.#prune(node.id, await engines.call(node.id, 'listSlotVolumes', {}, lookUpMs, signal))
    await this.#prune(
      node.id,
      found.filter((each) => each.isOurs && !isRecordable(store.view(), each)),
    )
    const unmeasured = retiredOn(store.view(), node.id).filter(({ retired }) => retired?.diskBytes === undefined)
    const isFree = ({ sources }: DataCopy): boolean => found.some(({ name, users }) => name === sources[0] && users.length === 0)
    // Measure the retired volumes that no container uses, unless a move or restore may be filling a volume on the node.
    const due = isReceiving(store.view(), node.id) ? [] : unmeasured.filter(isFree)
    const names = due.map(({ sources: [name = ''] }) => name)
    const inspections =
      due.length === 0 ? [] : await engines.call(node.id, 'lookAtVolumes', { names, depth: 'full' }, responseTimeoutMs, signal)
    const ops = due.flatMap((copy, index) => {
      const inspection = inspections[index]
      return inspection && store.view().dataCopy(copy.id) === copy && !isReceiving(store.view(), node.id)
        ? measuredOps(store.view(), node.id, copy, inspection)
        : []
    })
    for (const chunk of chunksOf(ops)) await submit(chunk)
    await this.#reportRetired(node)
    return due.length === unmeasured.length && !isReceiving(store.view(), node.id)
  }

  /** Deletes the unrecorded volumes of slots that are gone. */
  async #prune(node: string, volumes: readonly SlotVolume[]): Promise<true> {
    const { store, engines } = this.#deps
    const recorded = recordedBySource(store.view())
    for (const volume of volumes) {
      const isRetained = recorded.has(volume.name) || occupantOf(store.view(), node, volume.name) !== undefined
      if (!isRetained && hasLostItsSlot(store.view(), volume))
        await engines.call(node, 'removeVolume', { name: volume.name }, responseTimeoutMs, this.loop.signal)
    }
    return true
  }

  /** Tells the node which retired volumes it may delete when its disk runs low, and in which order. */
  async #reportRetired({ id, stateAtMs }: Node): Promise<void> {
    const { store, engines } = this.#deps
    const expiring = expiringIn(store.view()).filter((copy) => nodeOfCopy(store.view(), copy)?.id === id)
    const names = inOrderOfEviction(expiring).flatMap(({ sources }) => sources)
    const list = [stateAtMs, ...names].join()
    if (this.#reported.get(id) !== list) await engines.call(id, 'noteRetired', { names }, lookUpMs, this.loop.signal)
    this.#reported.set(id, list)
  }

  /** Begins the inspections that are due. Returns the time until the next. */
  #inspectDue(view: StoreView, node: Node, bindings: readonly VolumeBinding[]): number {
    const { store, engines, clock } = this.#deps
    const nowMs = clock.now()
    const dueAtMs = (binding: VolumeBinding): number => nextInspectionAtMs(view, binding, this.#inspectionTimes.get(binding.name))
    const watched = recordsSlotVolumes(node) ? bindings : []
    const due = watched.filter((binding) => dueAtMs(binding) <= nowMs)
    if (due.length > 0)
      this.loop.spawn(`look ${node.id}`, async () => {
        for (const { name, automatic } of due)
          this.#inspectionTimes.set(name, {
            firstMs: nowMs,
            ...this.#inspectionTimes.get(name),
            lastMs: nowMs,
            usedAtMs: automatic?.usedAtMs,
          })
        const question = { names: due.map(({ name }) => sourceOf(name)), depth: 'routine' } as const
        const [response] = await engines.callAll([node], 'lookAtVolumes', question, responseTimeoutMs, this.loop.signal)
        const ops = due.flatMap(({ name }, index) => {
          const [binding, inspection] = [store.view().volume(name), response?.response[index]]
          return binding && inspection && volumeOwnerOf(store.view(), name)?.node === node.id
            ? inspectionOps(store.view(), binding, inspection)
            : []
        })
        for (const chunk of chunksOf(ops)) await this.loop.submit(chunk)
      })
    return watched.reduce(
      (least, binding) => Math.min(least, Math.max(dueAtMs(binding) - nowMs, inspectIntervalMs.first)),
      surveyMs.other,
    )
  }

  #forget(node: string): void {
    this.#surveys.delete(node)
    this.#reported.delete(node)
  }
}

/** Brings the node's records up to date. Resolves with its volumes, or with undefined if it chooses and deletes them itself. */
export async function surveyNode(
  { store, engines }: Deps,
  node: Node,
  submit: (ops: readonly Op[]) => Promise<unknown>,
  signal?: AbortSignal,
) {
  if (!recordsSlotVolumes(node)) return undefined
  const before = new Set([...automaticOn(store.view(), node.id), ...retiredOn(store.view(), node.id)])
  const found = await engines.call(node.id, 'findSlotVolumes', {}, 2 * lookUpMs, signal)
  if (found === null) return undefined
  for (const ops of chunksOf(surveyOps(store.view(), { node: node.id, found, before }))) await submit(ops)
  return found
}

/** Infinite if an inspection would change nothing. A task writes most of its files just after its start, so the first pauses are short. */
function nextInspectionAtMs(view: StoreView, binding: VolumeBinding, times: InspectionTimes | undefined): number {
  const [users, isEmpty] = [usersOf(view, binding), binding.automatic?.isEmpty]
  const mayChange = isEmpty !== false || isCandidate(view, binding)
  if (!mayChange || (users.length > 0 && !users.some(hasStarted))) return Number.POSITIVE_INFINITY
  if (times === undefined) return Number.NEGATIVE_INFINITY
  const isWatched = isCandidate(view, binding) && users.some((task) => isActivelyRunning(view, task))
  return (
    times.lastMs +
    Math.min(
      isWatched ? inspectIntervalMs.candidate : inspectIntervalMs.empty,
      Math.max(inspectIntervalMs.first, times.lastMs - times.firstMs),
    )
  )
}

function stateOf({ id, expiresAtMs, retired }: DataCopy): string {
  return `${id} ${expiresAtMs} ${retired?.diskBytes}`
}

function isEmpty(items: Iterable<unknown>): boolean {
  return items[Symbol.iterator]().next().done === true
}

function byNode<Item>(items: Iterable<Item>, nodeOf: (item: Item) => string | undefined): ReadonlyMap<string, readonly Item[]> {
  const groups = new Map<string, Item[]>()
  for (const item of items) {
    const node = nodeOf(item)
    if (node !== undefined && !groups.get(node)?.push(item)) groups.set(node, [item])
  }
  return groups
}

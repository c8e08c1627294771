import type { ControlWorld } from '../../control/manager/api/world.js'
import { type Engines, lookUpMs } from '../../control/manager/engines/engines.js'
import { isOrdinary } from '../../control/manager/keepers/health.js'
import { keeper, type Round } from '../../control/manager/keepers/keeper.js'
import type { Keeper } from '../../control/manager/keepers/leadership.js'
import { isPath, marksLevel, mountAround, sourceOf, unseenMark } from '../../model/data/volume.js'
import { nodeLevelOf } from '../../model/level.js'
import type { Op } from '../../protocol/store/command.js'
import { boundVolumesOfTask, hasMarks, homeOf } from '../../protocol/store/nouns/volume/queries.js'
import type { View } from '../../protocol/store/view.js'
import type { SlotVolume } from '../../runtime/drivers/engine-store.js'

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
export function volumeKeeper(world: ControlWorld): Keeper {
  const { store, engines } = world
  /** The nodes that have no volume of a lost slot. */
  let clean = new Set<string>()
  return keeper(world, {
    name: 'volumes',
    wakeOn(change) {
      if (change.kind !== 'task') return change.kind === 'cluster' || change.kind === 'node'
      const view = store.view()
      const { service, specVersion, desired } = change.type === 'set' ? change.object : change.was
      if (change.type === 'set') return view.spec(service, specVersion)?.task.mounts !== undefined
      const mayLeaveVolume =
        desired === 'remove' && (view.service(service)?.spec.task.image !== undefined || !view.service(service))
      if (mayLeaveVolume) clean = new Set()
      return mayLeaveVolume
    },
    gatherMs: firstPauseMs,
    async round(round) {
      const nodes = engines.nodes().filter((node) => nodeLevelOf(node) >= marksLevel)
      // A node that fails is asked again in the next round.
      const work = nodes.flatMap(({ id }) => [markData(engines, id, round), pruneSlots(engines, id, clean, round)])
      const results = await Promise.allSettled(work)
      for (const result of results) if (result.status === 'rejected' && !isOrdinary(result.reason)) throw result.reason
      const isDone = results.every((result) => result.status === 'fulfilled' && result.value)
      return isDone ? undefined : { againMs: Math.min(pauseMaxMs, 2 * round.waitedMs) }
    },
  })
}

/** Resolves with false if some data is still to appear. */
async function markData(engines: Engines, node: string, { view, signal, submit }: Round): Promise<boolean> {
  if (!hasMarks(view)) return true
  const unmarked = [...view.volumes()].filter(({ name, mark }) => mark === undefined && homeOf(view, name)?.node === node)
  const tasks = unmarked.length === 0 ? [] : [...view.tasksOfNode(node)]
  const usedIn = (state: string) =>
    new Set(tasks.flatMap((task) => (task.observed === state ? boundVolumesOfTask(view, task) : [])))
  const [starting, running] = [usedIn('starting'), usedIn('running')]
  const due = unmarked.filter(({ name, hasData, awaits }) => (hasData && awaits !== 'creation') || starting.has(name))
  if (due.length === 0) return true
  const sources = due.map(({ name }) => sourceOf(name))
  const findings = await engines.ask(node, 'inspectData', { sources }, lookUpMs, signal)
  const ops = due.flatMap(({ name }, index): Op[] => {
    const finding = findings[index]
    const mark = finding?.state === 'present' ? finding.mark : isPath(name) && running.has(name) ? unseenMark : undefined
    const isOpen = view.volume(name)?.mark === undefined
    return mark !== undefined && isOpen ? [{ op: 'volume.mark', name, node, mark }] : []
  })
  await submit(ops)
  return ops.length === due.length
}

async function pruneSlots(engines: Engines, node: string, clean: Set<string>, { view, signal }: Round): Promise<boolean> {
  if (clean.has(node)) return true
  for (const volume of await engines.ask(node, 'listSlotVolumes', {}, lookUpMs, signal)) {
    if (hasLostItsSlot(view, volume)) await engines.ask(node, 'removeVolume', { name: volume.name }, removeWithinMs, signal)
  }
  clean.add(node)
  return true
}

/** Decides which nodes can take data, and the tasks that follow it. Pure. */

import { isActive, type TransferPlan } from '../../../model/data/transfer.js'
import { dataWords, marksLevel } from '../../../model/data/volume.js'
import { nodeLevelOf } from '../../../model/level.js'
import { driverObstacle, engineDriverOf } from '../../../model/nodes/driver-status.js'
import type { Node } from '../../../model/nodes/node.js'
import { meetsConstraints } from '../../../model/spec/constraints.js'
import { addResources, fits, noResources } from '../../../model/spec/resources.js'
import type { Task } from '../../../model/tasks/task.js'
import { slotsWithData, tasksWithData, usesData } from '../../../protocol/store/nouns/transfer/queries.js'
import type { SlotRef } from '../../../protocol/store/nouns/volume/queries.js'
import { recordsSlotVolumes } from '../../../protocol/store/nouns/volume/slot-queries.js'
import type { View } from '../../../protocol/store/view.js'
import { hasRoomInPlaceOf } from '../../../scheduler/index.js'
import { judgeStops, type StopVerdict } from '../stops/judge.js'
import { Standings } from '../stops/standing.js'
import { isMeantToRun, isServing } from '../task-facts.js'

/** The slots that will run with the data. A job without a schedule runs only once. */
export function followersOf(view: View, names: readonly string[]): readonly SlotRef[] {
  return slotsWithData(view).filter((slot) => {
    const mode = view.spec(slot.service, slot.specVersion)?.mode
    const isCurrent = view.service(slot.service)?.specVersion === slot.specVersion
    return isCurrent && (mode?.job === undefined || mode.schedule !== undefined) && usesData(view, slot, names)
  })
}

/** Why the node cannot send or receive data now. */
export function absenceOf(node: Node): string | undefined {
  if (node.state !== 'ready') return `${node.name} is ${node.state}`
  if (engineDriverOf(node) === undefined) return `${node.name} has no container engine`
  return nodeLevelOf(node) < marksLevel ? `${node.name} runs a release that cannot copy data; upgrade it` : undefined
}

/** Why the tasks with this data could not run on the node. Its state does not count. */
export function unsuitabilityOf(view: View, names: readonly string[], node: Node): string | undefined {
  if (node.availability !== 'active') return `${node.name} is set to ${node.availability}; activate it`
  const anonymous = names.find((name) => view.volume(name)?.automatic?.kind === 'compose-anonymous')
  if (anonymous !== undefined && !recordsSlotVolumes(view, node))
    return `${node.name} would not mount the ${dataWords(anonymous)}; upgrade its peer, and give it a directory`
  const ready: Node = { ...node, state: 'ready' }
  const there = tasksWithData(view, names).filter((task) => task.node === node.id)
  let need = noResources
  for (const slot of followersOf(view, names)) {
    const [service, spec] = [view.service(slot.service), view.spec(slot.service, slot.specVersion)]
    if (service === undefined || spec === undefined) continue
    const unmet = spec.placement.constraints.find((each) => !meetsConstraints(node, [each]))
    if (unmet !== undefined) return `${node.name} does not meet the constraint ${unmet} of ${spec.name}; change it first`
    if (spec.task.localImage?.ids[node.name] === '')
      return `${node.name} lacks the image ${spec.task.image} of ${spec.name}; push it, and deploy again`
    if (there.length > 0 || node.state !== 'ready') continue
    const obstacle = driverObstacle(ready, spec.task)
    if (obstacle !== undefined) return `${spec.name} cannot run on ${node.name}: ${obstacle}`
    const ended = { ...slot, node: node.id, observed: 'shutdown' } as Task
    if (!hasRoomInPlaceOf(view, service, spec, ended, () => true))
      return `${node.name} has no capacity for ${spec.name}, or lacks its driver`
    need = addResources(need, spec.task.reserve)
  }
  for (const { service, specVersion, holding } of need === noResources ? [] : view.sharesOfNode(node.id)) {
    const { cpuNanos, memoryBytes } = view.spec(service, specVersion)?.task.reserve ?? noResources
    need = addResources(need, { cpuNanos: cpuNanos * holding, memoryBytes: memoryBytes * holding })
  }
  return fits(need, node.description?.resources ?? noResources)
    ? undefined
    : `${node.name} has no capacity for all the tasks with this data`
}

/** The verdict of a service that cannot do without its tasks with this data now. */
export function stopObstacleOf(view: View, names: readonly string[], nowMs: number): StopVerdict | undefined {
  const stopping = tasksWithData(view, names).filter(isServing)
  for (const id of new Set(stopping.map(({ service }) => service))) {
    const [service, own] = [view.service(id), stopping.filter((task) => task.service === id)]
    const verdict = service && judgeStops(new Standings(view, service, nowMs), own, 'replace')
    if (verdict?.why !== undefined) return verdict
  }
  return undefined
}

/** The nodes that could take the data, those with the fewest tasks first. A planned move counts as a task. */
export function targetsFor(
  view: View,
  names: readonly string[],
  besides: string | undefined,
  planned: readonly Pick<TransferPlan, 'to'>[] = [],
): readonly Node[] {
  const load = ({ id }: Node): number =>
    [...view.tasksOfNode(id)].filter(isMeantToRun).length + planned.filter(({ to }) => to.node === id).length
  const able = [...view.nodes()].filter((node) => node.id !== besides && absenceOf(node) === undefined)
  const loads = new Map(able.map((node) => [node, load(node)]))
  return able
    .filter((node) => unsuitabilityOf(view, names, node) === undefined)
    .sort((a, b) => (loads.get(a) ?? 0) - (loads.get(b) ?? 0))
}

/** The slots that a move or a restore is about to bring to the node, which fetches their images first. */
export function slotsComingTo(view: View, node: string): readonly SlotRef[] {
  const moves = [...view.transfers()].filter(
    (each) =>
      each.to.node === node && (each.kind === 'move' ? each.phase === 'preparing' : each.kind === 'restore' && isActive(each)),
  )
  const uploads = [...view.spares()].filter((each) => each.isInPlace && each.node === node)
  return [...moves, ...uploads].flatMap(({ names }) => followersOf(view, names))
}

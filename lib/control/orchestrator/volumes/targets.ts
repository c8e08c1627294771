/**
 * Decides which nodes can receive a volume in a move or restore. The slots (replicas) that use the data, its followers, must be
 * able to run there too. A stack in Compose mode keeps its services on one node, so they move together. `names` always lists the
 * volumes or directories concerned.
 */

import { isActive, type TransferPlan } from '../../../model/data/transfer.js'
import { describeData } from '../../../model/data/volume.js'
import { driverBlocker, engineDriverOf } from '../../../model/nodes/driver-status.js'
import type { Node } from '../../../model/nodes/node.js'
import { meetsConstraints } from '../../../model/spec/constraints.js'
import { addResources, noResources, resourcesFit } from '../../../model/spec/resources.js'
import {
  onStackNode,
  type StackNode,
  type StackRef,
  stackConstraintOf,
  stackMoveCommand,
} from '../../../model/stacks/stack-node.js'
import { instantReports } from '../../../model/tasks/reports.js'
import { RoutedPlacement } from '../../../protocol/store/resources/routed/queries.js'
import { followedStackOf, hasLostItsNode, membersOf } from '../../../protocol/store/resources/stack/queries.js'
import { stackKey } from '../../../protocol/store/resources/stack/rows.js'
import { slotsWithData, tasksWithData, usesData } from '../../../protocol/store/resources/transfer/queries.js'
import type { SlotRef } from '../../../protocol/store/resources/volume/queries.js'
import { recordsSlotVolumes } from '../../../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { hasCapacityOn } from '../../../scheduler/index.js'
import { evaluateStops, type StopDecision } from '../stops/evaluate-stops.js'
import { TaskRanking } from '../stops/task-ranking.js'
import { isMeantToRun, isServing } from '../task-predicates.js'

/** The slots that will run with the data. A job without a schedule runs only once. */
export function followersOf(view: StoreView, names: readonly string[]): readonly SlotRef[] {
  return slotsWithData(view).filter((slot) => {
    const mode = view.spec(slot.service, slot.specVersion)?.mode
    const isCurrent = view.service(slot.service)?.specVersion === slot.specVersion
    return isCurrent && (mode?.job === undefined || mode.schedule !== undefined) && usesData(view, slot, names)
  })
}

/** Why the node cannot send or receive data now. */
export function absenceOf(node: Node): string | undefined {
  if (node.state !== 'ready') return `${node.name} is ${node.state}`
  return engineDriverOf(node) === undefined ? `${node.name} has no container engine` : undefined
}

/**
 * Why the tasks with this data could not run on the node. Its state does not count. A stack that has lost its node comes along.
 * @param moving A stack that leaves its node with the data.
 */
export function unsuitabilityOf(view: StoreView, names: readonly string[], node: Node, moving?: StackRef): string | undefined {
  if (node.availability !== 'active') return `${node.name} is set to ${node.availability}; activate it`
  const anonymous = names.find((name) => view.volume(name)?.automatic?.kind === 'compose-anonymous')
  if (anonymous !== undefined && !recordsSlotVolumes(node))
    return `${node.name} would not mount the ${describeData(anonymous)}; give its peer a directory`
  const ready: Node = { ...node, state: 'ready' }
  const there = tasksWithData(view, names).filter((task) => task.node === node.id)
  let need = noResources
  for (const { slot, spec } of arrivalsOn(view, names, node, moving)) {
    const service = view.service(slot.service)
    if (service === undefined) continue
    const unmet = spec.placement.constraints.find((each) => !meetsConstraints(node, [each]))
    const stack = unmet === stackConstraintOf(spec) ? followedStackOf(view, spec) : undefined
    if (stack !== undefined) return staysMessage(view, stack, node)
    if (unmet !== undefined) return `${node.name} does not meet the constraint ${unmet} of ${spec.name}; change it first`
    if (spec.task.localImage?.ids[node.name] === '')
      return `${node.name} lacks the image ${spec.task.image} of ${spec.name}; push it, and deploy again`
    if (there.length > 0 || node.state !== 'ready') continue
    const blocker = driverBlocker(ready, spec.task) ?? RoutedPlacement.of(view, spec.task)?.blocker(ready)
    if (blocker !== undefined) return `${spec.name} cannot run on ${node.name}: ${blocker}`
    if (!hasCapacityOn(view, service, spec, node.id)) return `${node.name} has no capacity for ${spec.name}, or lacks its driver`
    need = addResources(need, spec.task.reserve)
  }
  for (const { service, specVersion, holding } of need === noResources ? [] : view.sharesOfNode(node.id)) {
    const { cpuNanos, memoryBytes } = view.spec(service, specVersion)?.task.reserve ?? noResources
    need = addResources(need, { cpuNanos: cpuNanos * holding, memoryBytes: memoryBytes * holding })
  }
  return resourcesFit(need, node.description?.resources ?? noResources)
    ? undefined
    : `${node.name} has no capacity for all the tasks with this data`
}

/** The slots that would come to the node, each with its spec as placement would then read it. */
function arrivalsOn(view: StoreView, names: readonly string[], node: Node, moving: StackRef | undefined) {
  const withSpec = (slot: SlotRef) => {
    const spec = view.spec(slot.service, slot.specVersion)
    return spec === undefined ? [] : { slot, spec }
  }
  const followers = followersOf(view, names).flatMap(withSpec)
  const nodeless = followers
    .flatMap(({ spec }) => followedStackOf(view, spec) ?? [])
    .filter((stack) => hasLostItsNode(view, stack))
  const stacks = new Map([...nodeless, ...(moving ? [moving] : [])].map((stack) => [stackKey(stack), stack]))
  const coming = [...stacks.values()].flatMap((stack) => slotsOfStack(view, stack))
  const others = followers.filter(({ slot }) => !coming.some(({ service }) => service === slot.service))
  return [...others, ...coming.flatMap(withSpec).map(({ slot, spec }) => ({ slot, spec: onStackNode(spec, node.name) }))]
}

/** The slots that run on the stack's node, or will. A service that is scaled to 0 counts with one. */
export function slotsOfStack(view: StoreView, stack: StackRef): readonly SlotRef[] {
  return membersOf(view, stack).flatMap(({ id: service, specVersion, spec }) => {
    const mode = view.spec(service, specVersion)?.mode
    if (stackConstraintOf(spec) === undefined || (mode?.job !== undefined && mode.schedule === undefined)) return []
    return Array.from({ length: Math.max(1, mode?.replicas ?? 0) }, (_, index) => ({ service, specVersion, slot: index + 1 }))
  })
}

function staysMessage(view: StoreView, stack: StackNode, to: Node): string {
  const stays = `stack ${stack.stack} runs in Compose mode on ${stack.node}`
  return view.nodeByName(stack.node)?.state === 'down'
    ? `${stays}, which is down; bring it back, or give it up with \`skein node rm ${stack.node}\``
    : `${stays}; move it with \`${stackMoveCommand(stack, to.name)}\``
}

/**
 * The decision of the first service that cannot let its tasks with this data stop now, if any. Its `isOverBudget` is valid even
 * without `reports`.
 */
export function stopBlockerOf(
  view: StoreView,
  names: readonly string[],
  nowMs: number,
  reports = instantReports,
): StopDecision | undefined {
  const stopping = tasksWithData(view, names).filter(isServing)
  for (const id of new Set(stopping.map(({ service }) => service))) {
    const [service, own] = [view.service(id), stopping.filter((task) => task.service === id)]
    const decision = service && evaluateStops(new TaskRanking(view, service, nowMs, reports), own, 'replace')
    if (decision?.reason !== undefined) return decision
  }
  return undefined
}

/** The nodes that could take the data, those with the fewest tasks first. A planned move counts as a task. */
export function targetsFor(
  view: StoreView,
  names: readonly string[],
  besides: string | undefined,
  planned: readonly Pick<TransferPlan, 'to'>[] = [],
  moving?: StackRef,
): readonly Node[] {
  const load = ({ id }: Node): number =>
    [...view.tasksOfNode(id)].filter(isMeantToRun).length + planned.filter(({ to }) => to.node === id).length
  const able = [...view.nodes()].filter((node) => node.id !== besides && absenceOf(node) === undefined)
  const loads = new Map(able.map((node) => [node, load(node)]))
  return able
    .filter((node) => unsuitabilityOf(view, names, node, moving) === undefined)
    .sort((a, b) => (loads.get(a) ?? 0) - (loads.get(b) ?? 0))
}

/** The slots that a move or a restore is about to bring to the node, which fetches their images first. */
export function slotsComingTo(view: StoreView, node: string): readonly SlotRef[] {
  const moves = [...view.transfers()].filter(
    (each) =>
      each.to.node === node && (each.kind === 'move' ? each.phase === 'preparing' : each.kind === 'restore' && isActive(each)),
  )
  const uploads = [...view.dataCopies()].filter((each) => each.isInPlace && each.node === node)
  const stacks = moves.flatMap(({ stack }) => (stack === undefined ? [] : slotsOfStack(view, stack)))
  return [...[...moves, ...uploads].flatMap(({ names }) => followersOf(view, names)), ...stacks]
}

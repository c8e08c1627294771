/**
 * Builds the texts that explain why a task is waiting, as shown by `skein task why`: for example for a restart delay, its
 * predecessor, or the node that has its data.
 */

import { describeData, waitsForData } from '../../model/data/volume.js'
import { instantReports } from '../../model/tasks/reports.js'
import { isTerminal, type Task, taskId } from '../../model/tasks/task.js'
import { placementHold } from '../../protocol/store/resources/stack/queries.js'
import { transferHolding } from '../../protocol/store/resources/transfer/queries.js'
import { volumeOwnersOfTask } from '../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../protocol/store/view.js'
import { awaitsBoot, awaitsNode, isUnresponsive, volumeGiverOf } from '../../scheduler/index.js'
import { fencedInMs, type NodeSilence } from './fencing.js'
import { deathsText, isQuarantined } from './node-death.js'
import { startsAtMs } from './restart.js'
import { reportWaitOf } from './shrink.js'
import { evaluateStops } from './stops/evaluate-stops.js'
import { TaskRanking } from './stops/task-ranking.js'
import { isServing, mustLeave, nodeIsGone } from './task-predicates.js'
import { freshnessOf } from './update.js'

/** Returns a human-readable reason, or undefined if nothing delays the task. */
export function waitsFor(view: StoreView, task: Task, silence: NodeSilence, nowMs: number): string | undefined {
  const hold = task.observed === 'pending' ? placementHold(view, task) : undefined
  if (hold !== undefined) return hold
  const transfer = task.observed === 'pending' ? transferHolding(view, task) : undefined
  if (transfer !== undefined)
    return `waits for the ${transfer.kind} of its ${describeData(transfer.names[0] ?? '')} to ${transfer.to.nodeName}`
  if (task.observed === 'pending' && task.desired === 'running') return parkedText(view, task)
  if (isServing(task)) return scaleDownText(view, task, silence, nowMs)
  if (task.desired !== 'ready' || isTerminal(task.observed)) return undefined
  // Every delay ends by itself, but this wait needs the fix that the task's message gives.
  if (task.observed === 'preparing' && waitsForData(task)) return undefined
  const before = [...view.tasksOfSlot(task.service, task.slot)].filter(({ generation }) => generation < task.generation)
  const incumbent = before.find((each) => isServing(each) && !nodeIsGone(view, each))
  const ranking = rankingOf(view, task, silence, nowMs)
  if (incumbent !== undefined) {
    const decision = ranking && evaluateStops(ranking, [incumbent], 'replace')
    return (decision?.awaited ?? decision?.member) ? decision?.reason : 'waits for its turn to replace the task before it'
  }
  // A self-fencing predecessor must never run twice. It has certainly stopped only once its node has been out of contact for long
  // enough.
  const [unfenced] = before
    .map((each) => ({ each, inMs: fencedInMs(view, each, silence) }))
    .filter(({ inMs }) => inMs > 0)
    .sort((a, b) => b.inMs - a.inMs)
  if (unfenced !== undefined) {
    const { node = '' } = unfenced.each
    const name = view.node(node)?.name ?? node
    return `waits: ${taskId(unfenced.each)} may still run on ${name} and stops itself within ${seconds(unfenced.inMs)} of silence`
  }
  const startMs = startsAtMs(view, before, task.startAfterMs, task.createdAtMs)
  if (startMs <= nowMs) return undefined
  const inTime = seconds(startMs - nowMs)
  const spec = view.spec(task.service, task.specVersion)
  // The task is suspected of crashing its nodes.
  if (spec !== undefined && isQuarantined(task, spec.restart)) {
    const hint = `fix the task and update the service, or try now with \`skein service restart ${spec.name}\``
    return `waits ${inTime} to spare the other nodes, less if the lost nodes return; ${hint}`
  }
  return startMs === task.startAfterMs
    ? `waits ${inTime} after the attempt before it`
    : `waits for the one before it to stop, ${inTime} at most`
}

/** True for a pending successor that will have a node once its slot's earlier task has stopped, as in a normal update. */
export function awaitsPredecessor(view: StoreView, task: Task): boolean {
  return [...view.tasksOfSlot(task.service, task.slot)].some(
    (each) =>
      each.generation < task.generation &&
      each.observed === 'running' &&
      (task.desired === 'ready' || !isServing(each)) &&
      !nodeIsGone(view, each) &&
      !mustLeave(view, each) &&
      freshnessOf(view, task.service)?.canReplace(each),
  )
}

function rankingOf(
  view: StoreView,
  task: Task,
  { reports = instantReports }: NodeSilence,
  nowMs: number,
): TaskRanking | undefined {
  const service = view.service(task.service)
  return service && new TaskRanking(view, service, nowMs, reports)
}

function scaleDownText(view: StoreView, task: Task, silence: NodeSilence, nowMs: number): string | undefined {
  const ranking = rankingOf(view, task, silence, nowMs)
  if (ranking === undefined || ranking.spec.mode.isGlobal || ranking.spec.mode.job !== undefined) return undefined
  const slots = new Set([...view.tasksOfService(task.service)].filter(isServing).map(({ slot }) => slot))
  const wait = slots.size > ranking.spec.mode.replicas ? reportWaitOf(ranking) : undefined
  return wait && `the scale-down ${wait.reason}`
}

/**
 * Why a pending task is waiting for the node that has its data, where no volume binding ties it to that node. The scheduler has
 * no report on such a task.
 */
export function parkedText(view: StoreView, task: Task): string | undefined {
  // The earlier task of the same replica whose volumes this task would take over.
  const giver = volumeGiverOf(view, task)
  const last = giver?.node ?? ''
  const hasImageData = view.service(task.service)?.imageVolumesVersion !== undefined
  const data = hasImageData ? "the data of its image's VOLUME" : 'the data of its mounts'
  // The node on which the replica kept its data when it was scaled away (parked).
  const owner = view.nodeByName(view.service(task.service)?.parked?.find(({ slot }) => slot === task.slot)?.nodeName ?? '')
  const holder = giver?.node ?? owner?.id ?? ''
  if (awaitsBoot(view, holder, giver) && volumeOwnersOfTask(view, task).length === 0) {
    const { name, shutdownAtMs } = view.node(holder) ?? {}
    return `waits for ${name} to ${shutdownAtMs === undefined ? 'be activated' : 'boot'}, which has ${data}; drain that node to start elsewhere without the data`
  }
  if (isUnresponsive(view, last) && volumeOwnersOfTask(view, task).length === 0)
    return `waits for ${view.node(last)?.name} to respond, which has ${data}; pause that node to start elsewhere without the data`
  if (owner === undefined || volumeOwnersOfTask(view, task).length > 0 || !awaitsNode(view, task, owner.id)) return undefined
  return `waiting for capacity on ${owner.name}, which has ${data}; free up capacity there, or pause that node to start elsewhere without the data`
}

/** The reason that lists show for a prepared task in its restart delay. It has no countdown, so it changes only with the task. */
export function delayText(view: StoreView, task: Task): string | undefined {
  const { desired, observed, startAfterMs = 0, createdAtMs } = task
  if (desired !== 'ready' || observed !== 'ready' || startAfterMs <= createdAtMs) return undefined
  const delay = `delayed by ${Math.max(1, Math.round((startAfterMs - createdAtMs) / 1000))} s`
  const deaths = deathsText(view, task, createdAtMs)
  return deaths === undefined ? delay : `${delay}: ${deaths}`
}

function seconds(durationMs: number): string {
  return `${Math.ceil(durationMs / 1000)} s`
}

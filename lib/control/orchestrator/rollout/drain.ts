/**
 * Starts and ends node drains, and rejects drains and updates that a service's budget (`availability.minRunning`) could never
 * allow. `replacement.ts` moves the tasks.
 */
import { isDeepStrictEqual } from 'node:util'
import { SkeinError } from '../../../base/errors.js'
import type { Node } from '../../../model/nodes/node.js'
import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { Service, ServiceSpec } from '../../../model/spec/service.js'
import { defaultDrainTimeoutMs, stoppedNamesMax } from '../../../model/tasks/rollout.js'
import type { Task } from '../../../model/tasks/task.js'
import { invalidSpecError } from '../../../model/validate.js'
import type { Op } from '../../../protocol/store/command.js'
import { volumeOwnersOfTask } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { capacityFor } from '../../../scheduler/index.js'
import type { PlanStep } from '../plan.js'
import { isLingering, isMigrating, isNodeAway, isOfGlobalService, isServing } from '../task-predicates.js'
import { policyOf, policyOfSpec } from './policy.js'

/**
 * The operations that follow the `node.update` of a drain.
 * @param by The requesting node, if a node drains itself. It may not prolong an operator's drain.
 * @param holdMs How long tasks run that no other node can take.
 */
export function drainOps(node: Node, by: string | undefined, holdMs: number | undefined): readonly Op[] {
  if (node.availability === 'drain' && (holdMs === undefined || by !== undefined)) return []
  return [{ op: 'node.drain', id: node.id, timeoutMs: holdMs ?? defaultDrainTimeoutMs, isHolding: holdMs !== undefined }]
}

/** Ends the drains whose time is over. Their nodes then count as lost, and the next plan stops the tasks that are left. */
export function* planDrains(view: StoreView, nowMs: number): Generator<PlanStep, void> {
  for (const { id, drain } of [...view.nodes()]) {
    if (drain === undefined || drain.isExpired || ![...view.sharesOfNode(id)].some(({ meantToRun }) => meantToRun > 0)) continue
    const { untilMs } = drain
    if (nowMs < untilMs) {
      yield { ops: [], wakeAtMs: untilMs }
      continue
    }
    const left = [...view.tasksOfNode(id)].filter(
      (task) => isServing(task) && isLingering(view, task) && !isOfGlobalService(view, task) && !isMigrating(view, task),
    )
    yield { ops: [{ op: 'node.drained', id, untilMs, stopped: namesOf(view, left), isExpired: true }], wakeAtMs: undefined }
  }
}

/** Records on their nodes the tasks that a drain stops because no other node can take them. */
export function strandedOps(view: StoreView, tasks: readonly Task[]): readonly Op[] {
  return [...new Set(tasks.map(({ node }) => node ?? ''))].flatMap((id): Op[] => {
    const drain = view.node(id)?.drain
    const stopped = namesOf(
      view,
      tasks.filter(({ node }) => node === id),
    )
    return drain === undefined ? [] : [{ op: 'node.drained', id, untilMs: drain.untilMs, stopped, isExpired: false }]
  })
}

function namesOf(view: StoreView, tasks: readonly Task[]): readonly string[] {
  return tasks
    .slice(0, stoppedNamesMax)
    .map(
      ({ namespace, service, specVersion, slot }) =>
        `${namespace === undefined ? '' : `${namespace}/`}${view.spec(service, specVersion)?.name}.${slot}`,
    )
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION if the drain would have to break the budget of a service */
export function rejectDrainOverBudget(view: StoreView, node: Node): void {
  if (node.state === 'down' || node.availability === 'drain') return
  for (const service of view.services()) {
    const { name, availability } = service.spec
    if (availability === undefined || !view.runningOfService(service.id).has(node.id)) continue
    const least = leastRunningInDrain(view, service, node)
    if (least >= availability.minRunning) continue
    const message = `node ${node.name} cannot be drained: service ${name} has availability.minRunning ${availability.minRunning}, but only ${least} would keep running; lower it to at most ${least}, add replicas, or add capacity on other nodes`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'availability.minRunning', reason: 'availability-at-risk' })
  }
}

/** The fewest tasks that run during the gentlest possible drain. Tasks on other drained nodes need capacity too. */
function leastRunningInDrain(view: StoreView, service: Service, drained: Node): number {
  const spec = view.spec(service.id, service.specVersion)
  let [running, leaving] = [0, 0]
  for (const [id, count] of view.runningOfService(service.id)) {
    if (isNodeAway(view.node(id))) continue
    running += count
    if (id === drained.id || view.node(id)?.availability === 'drain') leaving += count
  }
  if (spec === undefined || spec.mode.isGlobal) return running - leaving
  // Tasks whose volumes are on this node cannot move.
  const bound = [...view.tasksOfNode(drained.id)].filter(
    (task) => task.service === service.id && isServing(task) && volumeOwnersOfTask(view, task).length > 0,
  )
  // The services that it runs with leave the node too.
  const anywhere = { ...spec, placement: { ...spec.placement, with: [] } }
  const capacity = capacityFor(view, service.id, anywhere, leaving, { closed: drained.id })
  const stranded = leaving - Math.min(leaving - bound.length, capacity)
  const { replicas } = spec.mode
  // Slots that are down for a moment only delay a stop-first move, so evaluate that by the replicas.
  if (stranded === 0) return policyOf(view, service, spec).order === 'stop-first' ? replicas - 1 : replicas
  return Math.min(running, replicas) - stranded
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC if the update must stop running tasks first and the budget allows none to stop */
export function rejectUpdateOverBudget(view: StoreView, was: Service, spec: ServiceSpec): void {
  const minRunning = spec.availability?.minRunning ?? 0
  if (minRunning === 0 || view.runningOfService(was.id).size === 0 || isDeepStrictEqual(was.spec.task, spec.task)) return
  const { resolved } = resolveServiceSpec(spec, undefined, was.namespace)
  // The autoscaler adds the replica that a stop-first update needs.
  const replicas = spec.autoscale?.max ?? resolved.mode.replicas
  if (minRunning !== replicas) return
  if (policyOfSpec({ spec }, resolved).order === 'start-first') return
  const message = `lets none of the ${replicas} tasks stop, so a stop-first update cannot begin; expected at most ${replicas - 1}, or update.order start-first`
  throw invalidSpecError('availability.minRunning', message, minRunning)
}

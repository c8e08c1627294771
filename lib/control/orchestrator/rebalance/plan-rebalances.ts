/**
 * Moves running tasks in waves (batches) until a service is spread evenly over the nodes, on request or because of
 * `placement.rebalance`. Each wave is planned afresh from the tables, so a new leader simply continues. The first failed move
 * ends the rebalance, and its task stays where it is.
 */

import { earlier } from '../../../base/clock.js'
import { SkeinError } from '../../../base/errors.js'
import { legacyServiceText } from '../../../model/legacy-text/service.js'
import type { ResolvedServiceSpec, Service } from '../../../model/spec/service.js'
import type { RebalancePlan, RebalanceRecord } from '../../../model/tasks/rebalance.js'
import { instantReports } from '../../../model/tasks/reports.js'
import type { Op } from '../../../protocol/store/command.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { TaskMover } from '../../../scheduler/index.js'
import { emptyStep, type PlanStep } from '../plan.js'
import { TaskRanking } from '../stops/task-ranking.js'
import { paceOf, rebalanceBlocker } from './blockers.js'
import { settleMs, unsettledNodes } from './settling.js'
import { waveOf } from './wave.js'

/** After a rebalance has stopped, the policy waits this long. A shorter time disturbs a service with a broken node more often. */
const retryAfterMs = 10 * 60_000
/** The most moves that a plan lists. */
const listedMax = 1_000

interface Pass {
  readonly view: StoreView
  readonly nowMs: number
  readonly mover: TaskMover
  /** Nodes that joined or returned too recently to receive tasks automatically, each with the end of its wait. */
  unsettled(): ReadonlyMap<string, number>
}

/** Must follow the placement of pending tasks, which have the first claim to free capacity. */
export function* planRebalances(view: StoreView, nowMs: number): Generator<PlanStep, void> {
  let unsettled: ReadonlyMap<string, number> | undefined
  const pass: Pass = {
    view,
    nowMs,
    mover: new TaskMover(view, nowMs),
    unsettled: () => (unsettled ??= unsettledNodes(view, nowMs)),
  }
  const concerned = [...view.services()].filter(
    ({ spec, rebalance }) => spec.placement?.rebalance || rebalance?.state === 'moving',
  )
  for (const { id } of concerned) {
    const service = view.service(id)
    const spec = service && view.spec(id, service.specVersion)
    if (service === undefined || spec === undefined) continue
    yield service.rebalance?.state === 'moving' ? advance(pass, service, spec, service.rebalance) : byPolicy(pass, service, spec)
  }
}

/** Begins a rebalance for `placement.rebalance`, once the service has been unchanged for a while and some task would move. */
function byPolicy({ view, nowMs, mover, unsettled }: Pass, service: Service, spec: ResolvedServiceSpec): PlanStep {
  const { id, updatedAtMs, autoscaled, rebalance } = service
  const retryAtMs = rebalance?.state === 'stopped' ? rebalance.atMs + retryAfterMs : 0
  const settledAtMs = Math.max(Math.max(updatedAtMs, autoscaled?.atMs ?? 0) + settleMs, retryAtMs)
  if (nowMs < settledAtMs) return { ops: [], wakeAtMs: settledAtMs }
  if (rebalanceBlocker(view, service, spec) !== undefined) return emptyStep
  // `most: 0` only counts the moves. `closed` nodes receive no task.
  const { count } = mover.movesFor(service, spec, { most: 0, closed: new Set(unsettled().keys()) })
  const wakeAtMs = [...unsettled().values()].reduce<number | undefined>(earlier, undefined)
  return { ops: count > 0 ? [{ op: 'rebalance.begin', id, isAutomatic: true }] : [], wakeAtMs }
}

/** Waits for the current wave to end, and then starts the next wave or ends the rebalance. */
function advance(pass: Pass, service: Service, spec: ResolvedServiceSpec, record: RebalanceRecord): PlanStep {
  const { view, nowMs, mover } = pass
  const { id, specVersion } = service
  const { policy, width } = paceOf(view, service, spec)
  const wave = waveOf(view, record, policy, nowMs)
  const removals: Op[] = wave.overdue.length > 0 ? [{ op: 'tasks.desire', tasks: wave.overdue, desired: 'remove' }] : []
  if (!wave.isOver && !service.stopped) return { ops: removals, wakeAtMs: wave.wakeAtMs }
  const moved = record.moved + wave.moved
  const end = (reason?: string): PlanStep => ({
    ops: [...removals, { op: 'rebalance.end', id, moved, ...(reason !== undefined && { reason }) }],
    wakeAtMs: undefined,
  })
  const desired = policy.order === 'start-first' ? 'running' : 'ready'
  const step = (moves: readonly { readonly task: number; readonly node: string }[]): PlanStep => ({
    ops: [{ op: 'rebalance.step', id, specVersion, moved, moves, desired }],
    wakeAtMs: undefined,
  })
  if (wave.failure !== undefined) return end(wave.failure)
  if (record.isAutomatic && !spec.placement.rebalance) return end('placement.rebalance was switched off')
  const blocker = rebalanceBlocker(view, service, spec)
  // `restless` means that tasks are starting, stopping or failing. That passes, so it is waited for until the progress deadline.
  if (blocker !== undefined && blocker.kind !== 'restless') return end(blocker.reason)
  if (blocker !== undefined) {
    // Close the wave first, because the time allowed for the tasks to stabilise counts from its end.
    if (record.moves.length > 0) return step([])
    const untilMs = record.atMs + policy.progressDeadlineMs
    return nowMs < untilMs ? { ops: [], wakeAtMs: untilMs } : end(blocker.reason)
  }
  const closed = new Set(record.isAutomatic ? pass.unsettled().keys() : [])
  const { worthOf } = new TaskRanking(view, service, nowMs, instantReports)
  const { moves } = mover.movesFor(service, spec, { most: width, closed, worthOf })
  return moves.length === 0 ? end() : step(moves.map(({ task, node }) => ({ task: task.handle, node })))
}

/** What a requested rebalance would do now. */
export function rebalancePlanOf(view: StoreView, service: Service, nowMs: number): RebalancePlan {
  const spec = view.spec(service.id, service.specVersion) as ResolvedServiceSpec
  const { name } = spec
  const { order } = paceOf(view, service, spec).policy
  if (service.rebalance?.state === 'moving') {
    const reason = { code: 'already-rebalancing' } as const
    return { name, count: 0, moves: [], order, why: legacyServiceText(reason), reason }
  }
  const why = rebalanceBlocker(view, service, spec)?.reason
  if (why !== undefined) return { name, count: 0, moves: [], order, why }
  const { worthOf } = new TaskRanking(view, service, nowMs, instantReports)
  const { count, moves } = new TaskMover(view, nowMs).movesFor(service, spec, { most: listedMax, worthOf })
  const nameOf = (node = ''): string => view.node(node)?.name ?? node
  const listed = moves.map(({ task, node }) => ({ task: `${name}.${task.slot}`, from: nameOf(task.node), to: nameOf(node) }))
  return { name, count, moves: listed, order }
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION if the tasks could move, but not now */
export function rejectBusyRebalance(view: StoreView, service: Service): void {
  const blocker = rebalanceBlocker(view, service, view.spec(service.id, service.specVersion) as ResolvedServiceSpec)
  if (blocker === undefined || blocker.kind === 'pinned' || service.rebalance?.state === 'moving') return
  const hint = blocker.kind === 'budget' ? 'lower it, or add replicas' : 'try again afterwards'
  const message = `service ${service.spec.name} cannot be rebalanced: ${blocker.reason}; ${hint}`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'rebalance', reason: 'not-applicable' })
}

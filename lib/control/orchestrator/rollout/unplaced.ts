/** Explains, at the end of a dry run, why some replicas could not be scheduled, and suggests one change that would let them fit. */

import { describeData } from '../../../model/data/volume.js'
import { lacksDocker, noDockerAdvice } from '../../../model/nodes/no-docker.js'
import type { ResolvedServiceSpec } from '../../../model/spec/service.js'
import { stackMoveCommand } from '../../../model/stacks/stack-node.js'
import type { Unplaced } from '../../../model/tasks/service-plan.js'
import { followedStackOf } from '../../../protocol/store/resources/stack/queries.js'
import { sharesOf } from '../../../protocol/store/resources/task/task-counts.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { capacityFor, type PlacementReason, type PlacementReport, placementBlocker, summaryOf } from '../../../scheduler/index.js'
import { desiredOf } from '../global.js'
import { freshnessOf } from '../update.js'

/** @param last The scheduler's last report on the service. There is none if no task was created. */
export function unplacedOf(view: StoreView, id: string, last: PlacementReport | undefined): Unplaced | undefined {
  const service = view.service(id)
  const spec = service && view.spec(id, service.specVersion)
  if (service === undefined || spec === undefined) return undefined
  const taskCounts = view.taskCounts(id)
  const stuck = service.rollout?.stuckSinceMs === undefined ? undefined : service.rollout
  // If the rollout is stuck, the replicas that still run the old version count as unplaced too.
  const outdated = stuck ? [...sharesOf(taskCounts)].filter((share) => !freshnessOf(view, id)?.isCurrent(share)) : []
  // A global service that suits no node has no task that could be pending, and neither has a job before its scheduled time.
  const hasNoTasks = spec.mode.isGlobal
    ? desiredOf(view, spec) === 0
    : spec.mode.schedule !== undefined && taskCounts.cohorts.size === 0
  const unborn = hasNoTasks && placementBlocker(view, service) !== undefined ? Math.max(1, spec.mode.replicas) : 0
  const count = outdated.reduce((sum, { steady }) => sum + steady.size, taskCounts.pendingCount) || unborn
  if (count === 0) return undefined
  const report = last ?? placementBlocker(view, service)
  if (report === undefined) return { count, why: stuck?.reason ?? 'no suitable node' }
  const remedy = remedyFor(view, id, spec, report.reasons, count)
  return { count, why: summaryOf(report), ...(remedy !== undefined && { remedy }) }
}

interface Candidate {
  readonly hint: string
  readonly spec?: ResolvedServiceSpec
  /** The name of a node that would take tasks again. */
  readonly opened?: string
}

/** Tries each candidate fix with the scheduler's own filters, and prefers the first that lets all tasks fit. */
function remedyFor(
  view: StoreView,
  id: string,
  spec: ResolvedServiceSpec,
  reasons: readonly PlacementReason[],
  count: number,
): string | undefined {
  if (lacksDocker(spec.task.driver, view.nodes())) return noDockerAdvice()
  // A stack in Compose mode keeps its services on one node.
  const stack = followedStackOf(view, spec)
  const isAway = stack !== undefined && view.nodeByName(stack.node)?.availability !== 'active'
  if (isAway) return `move the stack with its data (${stackMoveCommand(stack)})`
  const volume = reasons.find((reason) => reason.kind === 'volume')
  if (volume !== undefined)
    return `let the task run on ${volume.owner.nodeName}, which has the ${describeData(volume.owner.volume)}, or move the data (skein volume move)`
  let best = { capacity: 0, hint: '' }
  for (const candidate of reasons.flatMap((reason) => candidatesFor(spec, reason, count))) {
    const capacity = capacityFor(view, id, candidate.spec ?? spec, count, { opened: view.nodeByName(candidate.opened ?? '')?.id })
    if (capacity >= count) return candidate.hint
    if (capacity > best.capacity) best = { capacity, hint: candidate.hint }
  }
  if (best.capacity > 0) return `${best.hint} (enough for ${best.capacity} of ${count})`
  return reasons.map(hintFor).find((hint) => hint !== undefined)
}

function candidatesFor(spec: ResolvedServiceSpec, reason: PlacementReason, count: number): readonly Candidate[] {
  const { task, placement } = spec
  const reserving = (part: Partial<typeof task.reserve>) => ({
    ...spec,
    task: { ...task, reserve: { ...task.reserve, ...part } },
  })
  const perNode = Math.ceil(count / reason.nodes)
  switch (reason.kind) {
    case 'constraint': {
      const constraints = placement.constraints.filter((each) => each !== reason.constraint)
      const hint = `remove the constraint ${reason.constraint}, or make a node meet it`
      return [{ hint, spec: { ...spec, placement: { ...placement, constraints } } }]
    }
    case 'maxPerNode': {
      const maxPerNode = reason.limit + perNode
      return [{ hint: `raise placement.maxPerNode to ${maxPerNode}`, spec: { ...spec, placement: { ...placement, maxPerNode } } }]
    }
    case 'cpu':
      return lowered(reason, spec.mode.replicas, count, 1e6).map(({ amount, alone }) => ({
        hint: `lower task.resources.reserve.cpus to ${amount / 1e9}`,
        spec: reserving({ cpuNanos: alone }),
      }))
    case 'memory':
      return lowered(reason, spec.mode.replicas, count, 2 ** 20).map(({ amount, alone }) => ({
        hint: `lower task.resources.reserve.memoryBytes to ${amount} (${amount / 2 ** 20} MiB)`,
        spec: reserving({ memoryBytes: alone }),
      }))
    case 'with':
    case 'apartFrom': {
      const { kind, service, isOwn, isAbsent } = reason
      const hint = `${isAbsent ? `start ${service}, or ` : ''}remove ${service} from placement.${kind}`
      const others = placement[kind]?.filter((each) => each !== service) ?? []
      return isOwn ? [{ hint, spec: { ...spec, placement: { ...placement, [kind]: others } } }] : []
    }
    case 'drained':
    case 'paused':
      return reason.names.map((opened) => ({ hint: `activate node ${opened}`, opened }))
    case 'down':
      return reason.names.map((opened) => ({ hint: `bring node ${opened} back`, opened }))
    default:
      return []
  }
}

/**
 * Smaller reservations, as multiples of `unit`. If some replicas were placed, dividing their reservations makes room for all.
 * Otherwise the free capacity must be divided. `alone` is the part that has to fit beside the present tasks.
 */
function lowered(
  { need, mostFree, nodes }: Extract<PlacementReason, { readonly need: number }>,
  replicas: number,
  count: number,
  unit: number,
): readonly { readonly amount: number; readonly alone: number }[] {
  const round = (amount: number): number => Math.floor(amount / unit) * unit
  const placed = replicas - count
  const amounts =
    placed > 0
      ? [round(need / Math.ceil(replicas / placed))]
      : [round(mostFree / Math.ceil(count / nodes)), round(mostFree / count)]
  return amounts.filter((amount) => amount > 0).map((amount) => ({ amount, alone: placed > 0 ? 0 : amount }))
}

/** Remedies that need another node or another kind of spec, and so cannot be tried. */
function hintFor(reason: PlacementReason): string | undefined {
  if (reason.kind === 'generic')
    return `add a node that declares ${reason.resource}, with skein up --generic-resource ${reason.resource}=COUNT`
  if (reason.kind === 'apartFrom') return `add a node, or free one of ${reason.service}`
  if (reason.kind === 'port') return `add a node, or let the cluster choose the port in place of ${reason.port}`
  return reason.kind === 'driver' ? `add a node with the driver '${reason.driver}'` : undefined
}

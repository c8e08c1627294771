/**
 * Explains why the scheduler found no node for a group of tasks (the pending tasks of one service version), by counting the nodes
 * for each reason. `skein task why` shows the data, and `skein service ps` a summary line.
 */

import { assert } from '../base/assert.js'
import { describeData } from '../model/data/volume.js'
import { parseObstacles } from '../model/legacy-text/tasks.js'
import { isContainer } from '../model/nodes/driver-abilities.js'
import { describeTaskReason, type PlacementObstacle, type TaskReason } from '../model/reasons/task.js'
import type { Resources } from '../model/spec/resources.js'
import { isTerminal, type Task } from '../model/tasks/task.js'
import { formatClaim } from '../model/traffic/port.js'
import type { VolumeOwner } from '../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../protocol/store/view.js'
import type { ResolvedAffinityRule } from './affinity.js'
import { type NodeFilters, type ResourceShortage, rejectionCode } from './filters.js'
import type { TaskGroup } from './groups.js'
import type { NodeTable, OccupiedPort } from './node-table.js'
import type { QueuePosition } from './queue-position.js'

/**
 * One reason why nodes take no task of a group. `nodes` is their number, `names` the first three. `degraded` nodes are
 * unresponsive or stopped, `release` means that their skein version is too old, and `runtime` that their driver or network cannot
 * take the task.
 */
export type PlacementReason = { readonly nodes: number; readonly names: readonly string[] } & (
  | { readonly kind: 'down' | 'unknown' | 'drained' | 'paused' | 'degraded' | 'release' }
  /** `port` reads like `8080/tcp`. `service` names the service whose task has the port. */
  | { readonly kind: 'port'; readonly port: string; readonly service: string }
  | { readonly kind: 'runtime'; readonly obstacle: string }
  | { readonly kind: 'volume'; readonly owner: VolumeOwner }
  | { readonly kind: 'driver'; readonly driver: string }
  | { readonly kind: 'constraint'; readonly constraint: string }
  /** One task's reservation, and the most that any of these nodes has free. CPU is in cpuNanos, memory in bytes. */
  | { readonly kind: 'cpu' | 'memory'; readonly need: number; readonly mostFree: number }
  | { readonly kind: 'maxPerNode'; readonly limit: number }
  | { readonly kind: 'generic'; readonly resource: string; readonly need: number | 'all'; readonly mostFree: number }
  /** `isOwn`: the rule is in the task's own spec. `isAbsent`: the other service has no task on any node. */
  | { readonly kind: 'with' | 'apartFrom'; readonly service: string; readonly isOwn: boolean; readonly isAbsent: boolean }
)

/** The result of the last pass for a group with unplaced tasks. Reports are kept in memory and never enter the log. */
export interface PlacementReport {
  /** `service.specVersion` */
  readonly group: string
  /** Tasks placed in that pass, and tasks still without a node. */
  readonly placed: number
  readonly unplaced: number
  /** Nodes examined: the sum over `reasons`. */
  readonly evaluated: number
  readonly reasons: readonly PlacementReason[]
  readonly need: Resources
  /** The leader's time of the pass. */
  readonly atMs: number
  /** Set if the group lacks capacity in a cluster with namespaces or priorities. It names other namespaces. */
  readonly queuePosition?: QueuePosition
}

const namesMax = 3

/** Collects each node's reason for refusing the group. Call this only when no node, or none of `rows`, has capacity left. */
export function explainPlacement(
  table: NodeTable,
  filters: NodeFilters,
  group: TaskGroup,
  placed: number,
  nowMs: number,
  rows?: ReadonlySet<number>,
): PlacementReport {
  const reasons = new Map<string, ReasonCount>()
  for (const [row, node] of table.nodes.entries()) {
    if (rows?.has(row) === false) continue
    const code = filters.rejectionOf(row)
    assert(code !== rejectionCode.none, 'a group with tasks left has filled every node that takes them')
    const constraint = code === rejectionCode.constraint ? filters.unmetConstraint(row) : ''
    const occupied = code === rejectionCode.port ? asSeenBy(group, filters.occupiedPort(row)) : undefined
    const obstacle = code === rejectionCode.runtime ? (filters.runtimeBlocker(row) ?? '') : ''
    const owner = filters.volumeElsewhere(row)
    const rule = code === rejectionCode.affinity ? filters.brokenRule(row) : undefined
    const scarcity = code === rejectionCode.generic ? filters.scarcest(row) : undefined
    const key = `${code} ${obstacle}${owner?.volume ?? occupied?.service ?? scarcity?.kind ?? (rule ? `${rule.kind} ${rule.service}` : constraint)}`
    let entry = reasons.get(key)
    if (entry === undefined) {
      entry = { code, obstacle, owner, constraint, occupied, rule, scarcity, nodes: 0, names: [], mostFree: 0 }
      reasons.set(key, entry)
    }
    entry.nodes++
    if (entry.names.length < namesMax) entry.names.push(node.name)
    if (scarcity !== undefined) entry.mostFree = Math.max(entry.mostFree, scarcity.free)
    if (code === rejectionCode.cpu) entry.mostFree = Math.max(entry.mostFree, table.freeCpuNanos[row]!)
    if (code === rejectionCode.memory) entry.mostFree = Math.max(entry.mostFree, table.freeMemoryBytes[row]!)
  }
  const { reserve } = group.spec.task
  return {
    group: group.key,
    placed,
    unplaced: group.tasks.length - placed,
    evaluated: rows?.size ?? table.nodes.length,
    // The most common reason comes first. Ties are ordered by rejection code.
    reasons: [...reasons.values()].sort((a, b) => b.nodes - a.nodes || a.code - b.code).map((entry) => reasonOf(entry, group)),
    need: { cpuNanos: reserve.cpuNanos, memoryBytes: reserve.memoryBytes },
    atMs: nowMs,
  }
}

interface ReasonCount {
  readonly code: number
  readonly obstacle: string
  readonly constraint: string
  readonly owner: VolumeOwner | undefined
  readonly occupied: OccupiedPort | undefined
  readonly rule: ResolvedAffinityRule | undefined
  readonly scarcity: ResourceShortage | undefined
  nodes: number
  readonly names: string[]
  mostFree: number
}

/** The reason is shown to the task's own namespace, which must not learn the names in another. */
function asSeenBy({ spec }: TaskGroup, occupied: OccupiedPort | undefined): OccupiedPort | undefined {
  return occupied === undefined || occupied.namespace === spec.task.namespace
    ? occupied
    : { ...occupied, service: 'another namespace' }
}

function reasonOf(entry: ReasonCount, { spec }: TaskGroup): PlacementReason {
  const { code, obstacle, owner, constraint, occupied, rule, scarcity, nodes, names, mostFree } = entry
  const some = { nodes, names }
  if (owner !== undefined) return { kind: 'volume', owner, ...some }
  if (rule !== undefined)
    return { kind: rule.kind, service: rule.service, isOwn: rule.isOwn, isAbsent: rule.nodes.size === 0, ...some }
  if (scarcity !== undefined) return { kind: 'generic', resource: scarcity.kind, need: scarcity.need, mostFree, ...some }
  if (occupied !== undefined) {
    const service = occupied.namespace === spec.task.namespace ? occupied.service : 'another namespace'
    return { kind: 'port', port: formatClaim(occupied), service, ...some }
  }
  switch (code) {
    case rejectionCode.unknown:
      return { kind: 'unknown', ...some }
    case rejectionCode.drained:
      return { kind: 'drained', ...some }
    case rejectionCode.paused:
      return { kind: 'paused', ...some }
    case rejectionCode.degraded:
      return { kind: 'degraded', ...some }
    case rejectionCode.runtime:
      return { kind: 'runtime', obstacle, ...some }
    case rejectionCode.driver:
      return { kind: 'driver', driver: spec.task.driver, ...some }
    case rejectionCode.constraint:
      return { kind: 'constraint', constraint, ...some }
    case rejectionCode.cpu:
      return { kind: 'cpu', need: spec.task.reserve.cpuNanos, mostFree, ...some }
    case rejectionCode.memory:
      return { kind: 'memory', need: spec.task.reserve.memoryBytes, mostFree, ...some }
    case rejectionCode.release:
      return { kind: 'release', ...some }
    case rejectionCode.maxPerNode:
      return { kind: 'maxPerNode', limit: spec.placement.maxPerNode, ...some }
    default:
      return { kind: 'down', ...some }
  }
}

/** A one-line summary: `no suitable node: 3 nodes lack memory (need 64 MiB, most free 12 MiB); 1 node drained`. */
export function summaryOf(report: Pick<PlacementReport, 'evaluated' | 'reasons'>): string {
  return describeTaskReason(unschedulableReason(report))
}

export function unschedulableReason({ evaluated, reasons }: Pick<PlacementReport, 'evaluated' | 'reasons'>): TaskReason {
  const detail = evaluated === 0 ? 'the cluster has no nodes' : reasons.map(describeReason).join('; ')
  return { code: 'unschedulable', obstacles: [...new Set(reasons.map(obstacleOf))], detail }
}

/** Like `unschedulableReason`, but it explains a host port that the task's own service holds. */
export function pendingReasonOf(view: StoreView, task: Task, report: PlacementReport): TaskReason {
  const [spec, reason] = [view.spec(task.service, task.specVersion), unschedulableReason(report)]
  const [port] = report.reasons.flatMap((each) => (each.kind === 'port' && each.service === spec?.name ? each.port : []))
  if (port === undefined) return reason
  // A stop-first replacement is created, and held at `ready`, before its predecessor is told to stop.
  const isStopping = ({ desired, observed }: Task): boolean =>
    (desired === 'shutdown' || (desired === 'running' && task.desired === 'ready')) && !isTerminal(observed)
  if ([...view.tasksOfSlot(task.service, task.slot)].some(isStopping))
    return { code: 'other', detail: `waits for the previous task to stop, and to release port ${port}` }
  if (spec === undefined || isContainer(spec.task)) return reason
  const routed = spec.routes?.map(({ portIndex }) => spec.ports?.[portIndex])
  const isOfRoute = routed?.some((each) => each?.published === undefined && `${each?.target}/tcp` === port)
  const advice = isOfRoute ? "omit the route's port" : 'publish the port without a target (-p published=8080)'
  return { ...reason, detail: `${reason.detail}; for several processes on a node, ${advice}, and listen on $PORT` }
}

function obstacleOf(reason: PlacementReason): PlacementObstacle {
  switch (reason.kind) {
    case 'down':
    case 'unknown':
    case 'drained':
    case 'paused':
    case 'degraded':
      return `node-${reason.kind}`
    case 'release':
      return 'node-outdated'
    case 'runtime':
      return parseObstacles(reason.obstacle)[0] ?? 'driver'
    case 'with':
    case 'apartFrom':
      return 'affinity'
    case 'maxPerNode':
      return 'max-per-node'
    case 'generic':
      return 'generic-resource'
    default:
      return reason.kind
  }
}

/** One reason in words, with its count. `parseObstacles` reads these phrases from stored text. */
export function describeReason(reason: PlacementReason): string {
  const nodes = reason.nodes === 1 ? '1 node' : `${reason.nodes} nodes`
  const lack = reason.nodes === 1 ? 'lacks' : 'lack'
  switch (reason.kind) {
    case 'down':
    case 'drained':
    case 'paused':
      return `${nodes} ${reason.kind}`
    case 'degraded':
      return `${nodes} silent or stopped`
    case 'release':
      return `${nodes} ${reason.nodes === 1 ? 'runs' : 'run'} a release that does not understand this task; upgrade ${reason.names.join(', ')}`
    case 'unknown':
      return `${nodes} not heard of yet`
    case 'runtime':
      return `on ${nodes} (${reason.names.join(', ')}) ${reason.obstacle}`
    case 'volume':
      return `${nodes} ${lack} the ${describeData(reason.owner.volume)}, which is on ${reason.owner.nodeName}`
    case 'driver':
      return `${nodes} ${lack} the driver '${reason.driver}'`
    case 'constraint':
      return `constraint ${reason.constraint} not met by ${nodes}`
    case 'port':
      return `port ${reason.port} is taken on ${nodes} by a task of ${reason.service}`
    case 'cpu':
      return `${nodes} ${lack} CPU (need ${cpus(reason.need)}, most free ${cpus(reason.mostFree)})`
    case 'memory':
      return `${nodes} ${lack} memory (need ${bytes(reason.need)}, most free ${bytes(reason.mostFree)})`
    case 'generic':
      return `${nodes} ${lack} ${reason.resource} (need ${reason.need}, most free ${reason.mostFree})`
    case 'with':
      return `${nodes} ${lack} a task of ${reason.service}${reason.isAbsent ? ', which runs nowhere' : ''} (placement.with)`
    case 'apartFrom':
      return `${nodes} ${reason.nodes === 1 ? 'has' : 'have'} a task of ${reason.service} (placement.apartFrom${reason.isOwn ? '' : ` of ${reason.service}`})`
    case 'maxPerNode':
      return `${nodes} ${reason.nodes === 1 ? 'has' : 'have'} the most tasks allowed per node (${reason.limit})`
  }
}

function cpus(nanos: number): string {
  return String(Math.round(nanos / 1e6) / 1e3)
}

function bytes(amount: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  let value = amount
  let unit = 0
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024
    unit++
  }
  return `${Math.round(value * 10) / 10} ${units[unit]}`
}

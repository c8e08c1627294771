/**
 * The managers' RPC handlers for CPU, memory and request metrics. Service and node totals, and the last hour's history, come from
 * the manager's memory. Per-task metrics are fetched from the nodes on demand.
 */

import { limitConcurrency } from '../../base/async/limit-concurrency.js'
import { SkeinError } from '../../base/errors.js'
import { read } from '../../base/wire/decode.js'
import type { ControlDeps } from '../../control/manager/api/deps.js'
import { byName } from '../../control/manager/api/filter.js'
import type { CallContext, Handlers } from '../../control/manager/api/handlers.js'
import { reservationsOf } from '../../control/manager/api/present/present.js'
import { isNodeAway } from '../../control/orchestrator/index.js'
import type { Service } from '../../model/spec/service.js'
import { stackLabel } from '../../model/stacks/stack-label.js'
import { taskId } from '../../model/tasks/task.js'
import { addRows, addTraffic, definedFields, noTraffic, type TrafficSample, type UsageRow } from '../../model/tasks/usage.js'
import { inNamespace, namespaceOf } from '../../model/tenants/namespace.js'
import type { NodeUsage, ServiceUsage, TaskUsage, usageMethods } from '../../protocol/contract/insight/usage.js'
import { readTaskUsageRows, type TaskUsageRow } from '../../protocol/contract/peers/usage-rows.js'
import { namespaceView } from '../../protocol/store/namespace-view.js'
import { findNode, findService, managersOf, taskName } from '../../protocol/store/queries.js'
import { stepMs } from './hour.js'
import { hostUsageOf, isProxied, liveUsageOf, ownerOf, roundStats, trafficMetricsOf } from './metrics.js'
import type { HourEntry, UsageWatch } from './usage-watch.js'

type Deps = Pick<ControlDeps, 'store' | 'load' | 'node' | 'clock'> & { readonly usage: UsageWatch }
type UsageHandlers = Handlers<keyof typeof usageMethods>

/** A node that takes longer to respond is listed in `unreported`. */
const responseTimeoutMs = 2_000
const nodesAtOnce = 128
/** The response must fit in one message. */
const tasksMax = 10_000

export function usageHandlers(deps: Deps): UsageHandlers {
  return {
    'usage.get': async (_, context) => ({
      services: servicesOf(deps, context),
      nodes: nodesOf(deps, context),
      unreported: deps.usage
        .unreported()
        .map(({ name }) => name)
        .sort(),
      stale: false,
    }),
    'usage.tasks': (filter, context) => tasksOf(deps, filter, context),
    'usage.history': (of, context) => historyOf(deps, of, context),
  }
}

function servicesOf({ store, usage }: Deps, context: CallContext): readonly ServiceUsage[] {
  const view = store.view()
  const present = (service: Service): ServiceUsage => {
    const sums = usage.of(service.id)
    // Without samples, report zero requests only if every node has reported and the service is behind skein's proxies. Otherwise
    // its traffic is unknown.
    const isKnown = sums.traffic !== noTraffic || (sums.unreportedNodes === 0 && isProxied(view, service))
    let tasks = 0
    for (const [node, count] of view.runningOfService(service.id)) if (!isNodeAway(view.node(node))) tasks += count
    return roundStats({
      id: service.id,
      name: service.spec.name,
      ...inNamespace(service.namespace),
      tasks,
      ...liveUsageOf(sums, isKnown ? sums.traffic : undefined),
      ...definedFields({
        metric: sums.metric?.tasks ? sums.metric.total / sums.metric.tasks : undefined,
        metricFault: sums.metricFault,
      }),
    })
  }
  return [...namespaceView(view, context).services()].map(present).sort(byName)
}

/** A key of one namespace learns nothing of what the others use. */
function nodesOf(deps: Deps, { principal }: CallContext): readonly NodeUsage[] {
  const [view, only] = [deps.store.view(), principal.key?.namespace]
  const counts = (id: string): boolean => only === undefined || namespaceOf(view.service(id) ?? { namespace: '' }) === only
  const sums = new Map<string, UsageRow>()
  for (const { node, service, row } of deps.usage.rows()) if (counts(service)) sums.set(node, addRows(sums.get(node) ?? {}, row))
  return [...view.nodes()].sort(byName).map((node) => {
    const [sum = {}, resources] = [sums.get(node.id), node.description?.resources]
    return roundStats({
      id: node.id,
      name: node.name,
      tasks: reservationsOf(view, node.id, counts).tasks,
      ...liveUsageOf(sum, sum.traffic ?? (node.state !== 'down' && deps.usage.isReported(node.id) ? noTraffic : undefined)),
      ...(only === undefined && hostUsageOf(node, deps.load(node.id))),
      ...(resources && { capacity: { cpus: resources.cpuNanos / 1e9, memoryBytes: resources.memoryBytes } }),
    })
  })
}

async function tasksOf(deps: Deps, filter: { service?: string; node?: string }, context: CallContext) {
  const view = deps.store.view()
  const seen = namespaceView(view, context)
  const node = filter.node === undefined ? undefined : findNode(view, filter.node).id
  const service = filter.service === undefined ? undefined : findService(seen, filter.service).id
  const among = service !== undefined ? seen.tasksOfService(service) : node !== undefined ? seen.tasksOfNode(node) : seen.tasks()
  const tasks = [...among].filter(
    (task) => (task.observed === 'running' || task.observed === 'starting') && (node === undefined || task.node === node),
  )
  if (tasks.length > tasksMax) {
    const message = `usage.tasks: ${tasks.length} tasks are more than ${tasksMax}; name a service or a node`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'service' })
  }
  const unreported = deps.usage.unreported().map(({ id }) => id)
  const items = tasks.map((task) => {
    const record = view.service(task.service)
    const id = taskId(task)
    const name = taskName(view, task)
    const on = task.node ?? ''
    const names = { id, name, ...inNamespace(task.namespace), service: task.service, node: on }
    return { names: { ...names, nodeName: view.node(on)?.name ?? on }, isCounted: record && isProxied(view, record) }
  })
  const responses = await queryNodes(deps, new Set(tasks.map((task) => task.service)), items)
  const [own, traffic] = [new Map<string, TaskUsageRow>(), new Map<string, TrafficSample>()]
  for (const [from, rows] of responses) {
    if (rows === undefined) unreported.push(from)
    for (const row of rows ?? []) {
      own.set(`${from} ${row.id}`, row)
      if (row.traffic !== undefined) traffic.set(row.id, addTraffic(traffic.get(row.id) ?? noTraffic, row.traffic))
    }
  }
  const present = ({ names, isCounted }: (typeof items)[number]): TaskUsage => {
    const { cpus, memoryBytes, metric, metricFault } = own.get(`${names.node} ${names.id}`) ?? {}
    const passed = traffic.get(names.id) ?? (isCounted && unreported.length === 0 ? noTraffic : undefined)
    return roundStats({ ...names, ...definedFields({ cpus, memoryBytes, metric, metricFault }), ...trafficMetricsOf(passed) })
  }
  return {
    items: items.map(present).sort(byTaskName),
    unreported: [...new Set(unreported)].map((id) => deps.store.view().node(id)?.name ?? id).sort(),
    version: view.version,
    stale: false,
  }
}

/** Asks the nodes that run the tasks, and those that pass requests to their services. */
async function queryNodes(
  { usage, store, clock }: Deps,
  services: ReadonlySet<string>,
  tasks: readonly { readonly names: Pick<TaskUsage, 'node' | 'service'> }[],
): Promise<readonly (readonly [node: string, rows: readonly TaskUsageRow[] | undefined])[]> {
  const targets = new Map<string, Set<string>>()
  const passing = usage.rows().filter(({ service, row }) => row.traffic !== undefined && services.has(service))
  for (const { node, service } of [...tasks.map(({ names }) => names), ...passing])
    if (store.view().node(node)?.state !== 'down') targets.set(node, (targets.get(node) ?? new Set<string>()).add(service))
  const [limit, endMs] = [limitConcurrency(nodesAtOnce), clock.now() + responseTimeoutMs]
  const queryNode = (node: string, ids: ReadonlySet<string>) =>
    usage.call(node, { type: 'tasks', services: [...ids] }, Math.max(1, endMs - clock.now()), (response) =>
      read(readTaskUsageRows, response),
    )
  return await Promise.all([...targets].map(async ([node, ids]) => [node, await limit(() => queryNode(node, ids))] as const))
}

const { compare } = new Intl.Collator('en', { numeric: true })

function byTaskName(a: TaskUsage, b: TaskUsage): number {
  return compare(a.name, b.name)
}

async function historyOf(deps: Deps, of: { service?: string; stack?: string; node?: string }, context: CallContext) {
  const { usage, store } = deps
  const request = { type: 'hour', ...subjectOf(deps, of, context) } as const
  const [steps, own] = [usage.steps(), usage.hour(request)]
  // Fill gaps from the other managers, since this one may have started or been partitioned within the hour. They are trusted, so
  // their responses are not validated.
  const others = managersOf(store.view()).filter(
    ({ id }) => own.length < steps.length && id !== deps.node && usage.isReported(id),
  )
  const theirs = await Promise.all(
    others.map(({ id }) => usage.call(id, request, responseTimeoutMs / 2, (response) => response as readonly HourEntry[])),
  )
  const metrics = new Map([...theirs.flatMap((entries) => entries ?? []), ...own])
  return { stepMs, points: steps.map((step) => ({ at: new Date(step * stepMs), ...metrics.get(step) })), stale: false }
}

function subjectOf({ store }: Deps, of: { service?: string; stack?: string; node?: string }, context: CallContext) {
  const seen = namespaceView(store.view(), context)
  const { stack } = of
  if (of.service !== undefined) return { services: [findService(seen, of.service).id] }
  if (of.node !== undefined) {
    if (context.principal.key?.namespace === undefined) return { services: [], node: findNode(store.view(), of.node).id }
    const message = 'the history of a node covers all namespaces, and this key reaches only one; ask for a service or a stack'
    throw new SkeinError('ERR_SKEIN_FORBIDDEN', message, { role: context.principal.role, verb: 'usage.history' })
  }
  const owner = ownerOf(store.view(), context.namespace)
  if (stack === undefined)
    return { services: Array.from(seen.services(), ({ id }) => id), removed: context.seesAll ? {} : { owner } }
  const services = [...store.view().servicesIn(context.namespace)].filter(({ spec }) => spec.labels?.[stackLabel] === stack)
  if (services.length > 0) return { services: services.map(({ id }) => id), removed: { owner, stack } }
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', `stack ${JSON.stringify(stack)} has no services; list the stacks`, {
    kind: 'stack',
    ref: stack,
  })
}

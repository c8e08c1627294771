/** Derives the catalog from the tables, once for all workers. The cost follows the changes, not the size of the cluster. Pure. */

import { isDeepStrictEqual } from 'node:util'
import { isContainer } from '../../model/nodes/driver-abilities.js'
import type { Node } from '../../model/nodes/node.js'
import { autoscaleDefaults, needsProxy } from '../../model/spec/autoscale.js'
import { isFailing, isUnready } from '../../model/spec/health.js'
import type { ResolvedServiceSpec, Service } from '../../model/spec/service.js'
import { stackLabel } from '../../model/stacks/stack-label.js'
import { awaitedUntilMs } from '../../model/tasks/outliving.js'
import { isTerminal, rank, type Task, taskId } from '../../model/tasks/task.js'
import { fillTemplates } from '../../model/tasks/task-templates.js'
import type { CatalogService, CatalogTask, CatalogUpdate } from '../../model/traffic/catalog.js'
import type { Endpoint } from '../../protocol/contract/networks.js'
import { pemOf } from '../../protocol/store/nouns/service/http-routes.js'
import type { View } from '../../protocol/store/view.js'
import type { Change } from '../../protocol/store/watch/changes.js'
import type { OpenSecret } from './assignments.js'
import { canaryEntryOf, canaryKeyOf, canaryMarksOf } from './canary-entries.js'
import { standInId, withGuardsHidden } from './guarded-routes.js'
import { exposedRoutes, routesWith } from './held-guards.js'

/** A worker that is more changes behind than half of this number may receive the whole table again. */
const journalMax = 8_192

export class CatalogSource {
  readonly #services = new Map<string, CatalogService>()
  readonly #tasks = new Map<string, CatalogTask>()
  /** The services that hold guards for old tasks. Their entries also depend on tasks, and on the routes of other services. */
  readonly #holding = new Set<string>()
  /** The ids of the latest changes, oldest first. The last one made `#version`. */
  #journal: string[] = []
  #version = 0
  readonly #open: OpenSecret

  constructor(open: OpenSecret = () => undefined) {
    this.#open = open
  }

  begin(view: View): void {
    for (const { id } of view.services()) this.#readService(view, id)
  }

  /** Returns whether an entry changed. */
  apply(view: View, changes: readonly Change[]): boolean {
    const before = this.#version
    for (const change of changes) {
      if (change.kind === 'service') this.#readService(view, (change.type === 'set' ? change.object : change.was).id, change.was)
      else if (this.#services.size + this.#tasks.size === 0) continue
      else if (change.kind === 'task') this.#readTask(view, change.type === 'set' ? change.object : change.was)
      else if (change.kind === 'node' && change.was !== undefined)
        for (const task of view.tasksOfNode(change.was.id)) this.#readTask(view, task)
    }
    for (const id of this.#holding) {
      const isAffected = changes.some(
        (change) => change.kind === 'service' || (change.kind === 'task' && change.was?.service === id),
      )
      if (isAffected) this.#readService(view, id, view.service(id))
    }
    return this.#version > before
  }

  get isEmpty(): boolean {
    return this.#services.size === 0
  }

  /** Takes the ports that a task's node has chosen. They are not in the tables. Returns whether an entry changed. */
  setPorts({ task, node, ports }: Pick<Endpoint, 'task' | 'node' | 'ports'>): boolean {
    const [entry, before] = [this.#tasks.get(task), this.#version]
    if (entry?.node === node && ports.length > 0) this.#set(this.#tasks, task, { ...entry, ports })
    return this.#version > before
  }

  /** Returns a function for one worker. Each call gives what has changed since the previous call, starting from an empty catalog. */
  reader(): () => CatalogUpdate | undefined {
    let sent: number | undefined
    return () => {
      const update = sent === undefined && this.#services.size === 0 ? undefined : this.#since(sent)
      sent = this.#version
      return update
    }
  }

  #since(version = Number.NEGATIVE_INFINITY): CatalogUpdate | undefined {
    const behind = this.#version - version
    if (behind === 0) return undefined
    if (behind > this.#journal.length)
      return { isComplete: true, services: [...this.#services.values()], tasks: [...this.#tasks.values()], removed: [] }
    const ids = [...new Set(this.#journal.slice(-behind))]
    return {
      isComplete: false,
      services: ids.flatMap((id) => this.#services.get(id) ?? []),
      tasks: ids.flatMap((id) => this.#tasks.get(id) ?? []),
      removed: ids.filter((id) => !this.#services.has(id) && !this.#tasks.has(id)),
    }
  }

  #readService(view: View, id: string, was?: Service): void {
    const wasRouted = this.#services.has(id)
    const entry = serviceEntryOf(view, id)
    const exposed = exposedRoutes(view, id)
    if (exposed.length > 0) this.#holding.add(id)
    else this.#holding.delete(id)
    const routes = routesWith(view, id, exposed)
    const [sent, standIn] = entry === undefined ? [] : withGuardsHidden({ ...entry, ...httpOf(view, id, routes, this.#open) })
    this.#set(this.#services, id, sent)
    this.#set(this.#services, standInId(id), standIn)
    const movesCanaries = canaryKeyOf(was) !== canaryKeyOf(view.service(id))
    if (wasRouted !== this.#services.has(id) || movesCanaries)
      for (const task of view.tasksOfService(id)) this.#readTask(view, task)
  }

  #readTask(view: View, changed: Task): void {
    const task = this.#services.has(changed.service) ? view.task(changed.handle) : undefined
    const entry = task && taskEntryOf(view, task)
    const ports = entry && this.#tasks.get(entry.id)?.ports
    this.#set(this.#tasks, taskId(changed), entry && { ...entry, ...(ports && { ports }) })
  }

  #set<Entry>(entries: Map<string, Entry>, id: string, entry: Entry | undefined): void {
    if (isDeepStrictEqual(entries.get(id), entry)) return
    if (entry === undefined) entries.delete(id)
    else entries.set(id, entry)
    this.#version++
    if (this.#journal.push(id) > journalMax) this.#journal = this.#journal.slice(journalMax / 2)
  }
}

/** Whether the proxies can pass connections to the service, by id, and to that task of it. */
export function isInCatalog(view: View, service: string, task?: Task): boolean {
  return reachableSpecOf(view, service) !== undefined && (task === undefined || taskEntryOf(view, task) !== undefined)
}

/** A container may listen on any port of its own address. Other tasks are reached only on the ports that they declare. */
function reachableSpecOf(view: View, id: string): ResolvedServiceSpec | undefined {
  const service = view.service(id)
  const spec = service && view.spec(id, service.specVersion)
  return spec !== undefined && (spec.ports !== undefined || isContainer(spec.task)) ? spec : undefined
}

function serviceEntryOf(view: View, id: string): CatalogService | undefined {
  const [service, spec] = [view.service(id), reachableSpecOf(view, id)]
  if (spec === undefined) return undefined
  const { task, ports = [], drainMs } = spec
  const { namespace, networks, container: { aliases, hostname = '' } = {} } = task
  const names = namespace === undefined ? namesOf(spec) : { name: id, tenant: { namespace, ...namesOf(spec) } }
  const host = fillTemplates(hostname, { 'Service.Name': spec.name, 'Task.Slot': '#' })
  return {
    id,
    ...names,
    ...(aliases && { aliases }),
    // A name with a dot would hide a public host. Only the task's own node can fill in the other templates.
    ...(/^[-\w#]+$/.test(host) && { hostname: host.toLowerCase() }),
    networks,
    ports,
    ...(service && gaugeEntryOf(service)),
    ...(drainMs !== undefined && { drainMs }),
    ...(service && canaryEntryOf(service)),
    ...(service && autoscaleEntryOf(service)),
  }
}

function autoscaleEntryOf({ spec: { autoscale }, autoscaled }: Service): Partial<CatalogService> {
  if (autoscale === undefined || !needsProxy(autoscale)) return {}
  const { min, wakeTimeoutMs = autoscaleDefaults.wakeTimeoutMs } = autoscale
  return { isAlwaysProxied: true, ...(min === 0 && { wakeTimeoutMs }), ...(autoscaled?.replicas === 0 && { isAsleep: true }) }
}

function namesOf({ name, labels }: ResolvedServiceSpec): Pick<CatalogService, 'name' | 'stack'> {
  const stack = labels[stackLabel]
  return { name, ...(stack !== undefined && name.startsWith(`${stack}_`) && { stack }) }
}

function gaugeEntryOf({ spec }: Service): Pick<CatalogService, 'gauge'> {
  if (spec.autoscale?.metric === undefined) return {}
  const { name, path = autoscaleDefaults.metricPath, port } = spec.autoscale.metric
  return { gauge: { name, path, ...(port !== undefined && { port }) } }
}

function httpOf(
  view: View,
  id: string,
  routes: CatalogService['routes'],
  open: OpenSecret,
): Pick<CatalogService, 'routes' | 'certificates' | 'users'> {
  if (routes === undefined) return {}
  const hostsByPem = new Map<string, readonly string[]>()
  for (const route of routes) {
    const pem = pemOf(view, route, view.service(id)?.namespace, open)
    if (pem !== undefined) hostsByPem.set(pem, [...(hostsByPem.get(pem) ?? []), route.host])
  }
  const users = [...new Set(routes.flatMap(({ basicAuth }) => basicAuth?.secret ?? []))].map((secret) => {
    const found = view.secretByName(secret, view.service(id)?.namespace)
    return { secret, text: new TextDecoder().decode(found && open(found.id)) }
  })
  return { routes, certificates: [...hostsByPem].map(([pem, hosts]) => ({ pem, hosts })), ...(users.length > 0 && { users }) }
}

function taskEntryOf(view: View, task: Task): CatalogTask | undefined {
  const node = task.node === undefined ? undefined : view.node(task.node)
  if (node === undefined || isTerminal(task.observed)) return undefined
  const canary = canaryMarksOf(view, task)
  const [state, isAway] = [stateOf(task, canary), node.state === 'down']
  if (isAway && !(state === 'ready' && isAwaited(view, task, node))) return undefined
  return {
    id: taskId(task),
    service: task.service,
    node: node.id,
    address: node.address,
    state: isAway ? 'draining' : state,
    ...(isAway && { isAway }),
    ...(isFailing(task) && !isUnready(task) && { isFailing: true }),
    ...(task.observed === 'running' && isUnready(task) && { isUnready: true }),
    ...canary,
  }
}

/** The node's peer has ended but its host has not, and no replacement runs yet. */
function isAwaited(view: View, task: Task, node: Node): boolean {
  const template = view.spec(task.service, task.specVersion)?.task
  return template !== undefined && awaitedUntilMs(task, template, node) !== undefined
}

function stateOf(task: Task, { isWithheld }: Pick<CatalogTask, 'isWithheld'>): CatalogTask['state'] {
  if (rank(task.desired) > rank('running')) return 'draining'
  return task.observed === 'running' && !isUnready(task) && !isWithheld ? 'ready' : 'starting'
}

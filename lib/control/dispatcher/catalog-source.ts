/**
 * Maintains the catalog on the leader. The catalog lists every reachable service with its names, ports and routes, and the tasks
 * that serve it. Each node gets a copy, so that it can route requests without asking a manager.
 *
 * It is derived from the store once for all workers, and updated incrementally, so the cost depends on the changes rather than
 * the cluster's size. A journal of changed ids lets each worker receive only what it has missed.
 */

import { isDeepStrictEqual } from 'node:util'
import { supports } from '../../model/capabilities.js'
import { softwareOf } from '../../model/level.js'
import { isContainer } from '../../model/nodes/driver-abilities.js'
import { engineDriverOf } from '../../model/nodes/driver-status.js'
import type { Node } from '../../model/nodes/node.js'
import { autoscaleDefaults, needsProxy } from '../../model/spec/autoscale.js'
import { isFailing, isUnready } from '../../model/spec/health.js'
import type { ResolvedServiceSpec, Service } from '../../model/spec/service.js'
import { stackLabel } from '../../model/stacks/stack-label.js'
import { awaitedUntilMs } from '../../model/tasks/outliving.js'
import { isTerminal, type Task, taskId, taskStateRank } from '../../model/tasks/task.js'
import { fillTemplates } from '../../model/tasks/task-templates.js'
import { inNamespace } from '../../model/tenants/namespace.js'
import type { CatalogService, CatalogTask, CatalogUpdate } from '../../model/traffic/catalog.js'
import { envPortOf } from '../../model/traffic/port.js'
import type { Endpoint } from '../../protocol/contract/networks.js'
import type { StoreView } from '../../protocol/store/view.js'
import type { RecordChange } from '../../protocol/store/watch/changes.js'
import type { OpenSecret } from './assignments.js'
import { canaryEntryOf, canaryKeyOf, canaryMarksOf } from './canary-entries.js'
import { RouteEntries } from './route-entries.js'
import { routedEntryOf } from './routed-plans.js'

/** A worker that is more changes behind than half of this number may receive the whole table again. */
const journalMax = 8_192

export class CatalogSource {
  readonly #services = new Map<string, CatalogService>()
  readonly #tasks = new Map<string, CatalogTask>()
  readonly #routes = new RouteEntries()
  /** The nodes of 0.10.0 that are up. Their proxies do not know `envPort`, so such services are left out while there are any. */
  readonly #oldNodes = new Set<string>()
  /** The ids of the latest changes, oldest first. The last one made `#version`. */
  #journal: string[] = []
  #version = 0
  readonly #decryptSecret: OpenSecret

  constructor(open: OpenSecret = () => undefined) {
    this.#decryptSecret = open
  }

  begin(view: StoreView): void {
    for (const { id } of view.nodes()) this.#readNode(view, id)
    for (const id of this.#routes.update(
      view,
      Array.from(view.services(), (service) => service.id),
    ))
      this.#readService(view, id)
  }

  /** Returns whether an entry changed. */
  apply(view: StoreView, changes: readonly RecordChange[]): boolean {
    const before = this.#version
    const written = new Map<string, Service | undefined>()
    const withChangedTasks = new Set<string>()
    const hadOldNodes = this.#oldNodes.size > 0
    for (const change of changes) {
      if (change.kind === 'node') this.#readNode(view, (change.type === 'set' ? change.object : change.was).id)
      if (change.kind === 'task') withChangedTasks.add((change.type === 'set' ? change.object : change.was).service)
      if (change.kind !== 'service') continue
      const { id } = change.type === 'set' ? change.object : change.was
      if (!written.has(id)) written.set(id, change.was)
    }
    if (hadOldNodes !== this.#oldNodes.size > 0)
      for (const service of view.services()) if (!written.has(service.id)) written.set(service.id, service)
    for (const id of this.#routes.update(view, written.keys(), withChangedTasks))
      this.#readService(view, id, written.has(id) ? written.get(id) : view.service(id))
    if (this.#services.size + this.#tasks.size === 0) return this.#version > before
    for (const change of changes) {
      if (change.kind === 'task') this.#readTask(view, change.type === 'set' ? change.object : change.was)
      else if (change.kind === 'node' && change.was !== undefined)
        for (const task of view.tasksOfNode(change.was.id)) this.#readTask(view, task)
    }
    return this.#version > before
  }

  /** Call after a write to a namespace, which `apply` does not see. Returns whether an entry changed. */
  readNamespaces(view: StoreView): boolean {
    const before = this.#version
    for (const { id, namespace, blocksMetadata = false } of [...this.#services.values()]) {
      const service = namespace && view.service(id)
      if (service && blocksMetadata !== (view.namespace(service.namespace ?? '')?.blockMetadata ?? false))
        this.#readService(view, id, service)
    }
    return this.#version > before
  }

  get isEmpty(): boolean {
    return this.#services.size === 0
  }

  service(id: string): CatalogService | undefined {
    return this.#services.get(id)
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

  #readNode(view: StoreView, id: string): void {
    const node = view.node(id)
    const software = node?.state === 'down' ? undefined : node && softwareOf(node)
    if (software !== undefined && !supports(software, 'envPorts')) this.#oldNodes.add(id)
    else this.#oldNodes.delete(id)
  }

  #readService(view: StoreView, id: string, was?: Service): void {
    const [before, service] = [this.#services.get(id), view.service(id)]
    const entry = serviceEntryOf(view, id, this.#oldNodes.size > 0 ? undefined : service && envPortOfService(view, service))
    const sent = entry && service && { ...entry, ...this.#routes.entryOf(view, service, this.#decryptSecret) }
    this.#set(this.#services, id, sent)
    // The tasks' entries depend on the service's canary state and versions, so they are rebuilt when those change.
    const movesCanaries = canaryKeyOf(was) !== canaryKeyOf(service)
    if ((before === undefined) !== (sent === undefined) || movesCanaries || !isDeepStrictEqual(before?.versions, sent?.versions))
      for (const task of view.tasksOfService(id)) this.#readTask(view, task)
  }

  #readTask(view: StoreView, changed: Task): void {
    const task = this.#services.has(changed.service) ? view.task(changed.handle) : undefined
    const entry = task && taskEntryOf(view, task)
    const ports = entry && this.#tasks.get(entry.id)?.ports
    const version = this.#routes.versionOf(changed)
    this.#set(this.#tasks, taskId(changed), entry && { ...entry, ...(ports && { ports }), ...(version && { version }) })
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
export function isInCatalog(view: StoreView, service: string, task?: Task): boolean {
  return reachableSpecOf(view, service) !== undefined && (task === undefined || taskEntryOf(view, task) !== undefined)
}

/** A container may listen on any port of its own address. Other tasks are reached only on the ports that they declare. */
function reachableSpecOf(view: StoreView, id: string): ResolvedServiceSpec | undefined {
  const service = view.service(id)
  const spec = service && view.spec(id, service.specVersion)
  return spec !== undefined && ((spec.ports ?? service?.served?.held) !== undefined || isContainer(spec.task)) ? spec : undefined
}

/** Apps call only the services of the `default` namespace. */
function envPortOfService(view: StoreView, { id, specVersion, namespace }: Service): number | undefined {
  const spec = view.spec(id, specVersion)
  return spec === undefined || namespace !== undefined || reachableSpecOf(view, id) !== undefined
    ? undefined
    : envPortOf(spec.task)
}

function serviceEntryOf(view: StoreView, id: string, envPort: number | undefined): Omit<CatalogService, 'ports'> | undefined {
  const service = view.service(id)
  const spec = envPort === undefined ? reachableSpecOf(view, id) : service && view.spec(id, service.specVersion)
  if (spec === undefined) return undefined
  const { task, drainMs } = spec
  const { namespace, networks, container: { aliases, hostname = '' } = {} } = task
  const host = fillTemplates(hostname, { 'Service.Name': spec.name, 'Task.Slot': '#' })
  return {
    id,
    ...inNamespace(namespace),
    ...namesOf(spec),
    ...(aliases && { aliases }),
    // Only the task's own node can fill in the other templates.
    ...(/^[-\w#]+$/.test(host) && { hostname: host.toLowerCase() }),
    ...(/^[-\w#]+(?:\.[-\w#]+)+$/.test(host) && { dottedHostname: host.toLowerCase() }),
    networks,
    ...(envPort !== undefined && { envPort }),
    ...(namespace !== undefined && view.namespace(namespace)?.blockMetadata && { blocksMetadata: true }),
    ...(service && gaugeEntryOf(service)),
    ...(drainMs !== undefined && { drainMs }),
    ...(service?.spec.endpointMode === 'dnsrr' && { isDnsrr: true }),
    ...(service && canaryEntryOf(service)),
    ...(service?.stopped ? { isStopped: true } : service && autoscaleEntryOf(service)),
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

/** Where nodes read the app's own metric, on which the service autoscales. */
function gaugeEntryOf({ spec }: Service): Pick<CatalogService, 'gauge'> {
  if (spec.autoscale?.metric === undefined) return {}
  const { name, path = autoscaleDefaults.metricPath, port } = spec.autoscale.metric
  return { gauge: { name, path, ...(port !== undefined && { port }) } }
}

function taskEntryOf(view: StoreView, task: Task): CatalogTask | undefined {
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
    ...(((isFailing(task) && !isUnready(task)) || hasLostEngine(view, task, node)) && { isFailing: true }),
    ...(state !== 'draining' && task.observed === 'running' && isUnready(task) && { isUnready: true }),
    ...canary,
    ...routedEntryOf(view, task, node),
  }
}

/** With `live-restore` a container outlasts its engine, but resolves no names meanwhile. */
function hasLostEngine(view: StoreView, { service, specVersion }: Task, node: Node): boolean {
  const driver = view.spec(service, specVersion)?.task.driver ?? ''
  const { trouble, runtime } = node.description?.driverStatus?.[driver] ?? {}
  return trouble !== undefined && runtime === undefined && driver === engineDriverOf(node)
}

/**
 * True if the cluster is waiting for this task's node to return: its skein process has exited but its host is still up, and no
 * replacement task runs yet.
 */
function isAwaited(view: StoreView, task: Task, node: Node): boolean {
  const template = view.spec(task.service, task.specVersion)?.task
  return template !== undefined && awaitedUntilMs(task, template, node) !== undefined
}

/** Only a `ready` task gets new connections. `isWithheld` marks a canary whose share of the requests is 0. */
function stateOf(task: Task, { isWithheld }: Pick<CatalogTask, 'isWithheld'>): CatalogTask['state'] {
  if (taskStateRank(task.desired) > taskStateRank('running')) return 'draining'
  return task.observed === 'running' && !isUnready(task) && !isWithheld ? 'ready' : 'starting'
}

import { defaultNamespace, namespaceOf } from '../../model/tenants/namespace.js'
import type { CatalogService, CatalogTask, CatalogUpdate } from '../../model/traffic/catalog.js'
import { preferHealthy } from './prefer-healthy.js'
import { fullNamesOf } from './service-names.js'

/**
 * A node's copy of the catalog: the reachable services with their routes, ports and tasks, which the leader sends to every node.
 * It keeps its last contents while no manager can be reached.
 */
export class Catalog {
  readonly #services = new Map<string, CatalogService>()
  readonly #tasks = new Map<string, CatalogTask>()
  readonly #tasksByService = new Map<string, Map<string, CatalogTask>>()
  /** Caches `ready`, which is called for every connection. */
  readonly #ready = new Map<string, readonly CatalogTask[]>()
  readonly #observers = new Set<(update: CatalogUpdate) => void>()
  /** Caches `named`. */
  #byName: Map<string, CatalogService> | undefined

  apply(input: CatalogUpdate): void {
    // A leader of 0.10.0 adds stand-in entries, and moves some fields into `tenant` and `guarded`.
    const services = input.services
      .filter(({ isStandIn }) => !isStandIn)
      .map((each) => (each.tenant || each.guarded ? { ...each, ...each.tenant, ...each.guarded } : each))
    const update = { ...input, services }
    const removed = update.isComplete ? this.#missingFrom(update) : update.removed
    if (update.services.length > 0 || removed.some((id) => this.#services.has(id))) this.#byName = undefined
    for (const id of removed) this.#remove(id)
    for (const service of update.services) this.#services.set(service.id, service)
    for (const task of update.tasks) {
      this.#tasks.set(task.id, task)
      const siblings = this.#tasksByService.get(task.service) ?? new Map<string, CatalogTask>()
      this.#tasksByService.set(task.service, siblings.set(task.id, task))
      this.#ready.delete(task.service)
    }
    for (const observer of [...this.#observers]) observer({ ...update, removed })
  }

  /** Calls `observer` after each update, with `removed` filled in for a complete update too. Returns an unsubscribe function. */
  observe(observer: (update: CatalogUpdate) => void): () => void {
    this.#observers.add(observer)
    return () => this.#observers.delete(observer)
  }

  /** The update that makes another table equal to this table. */
  snapshot(): CatalogUpdate {
    return { isComplete: true, services: this.services(), tasks: [...this.#tasks.values()], removed: [] }
  }

  services(): readonly CatalogService[] {
    return [...this.#services.values()]
  }

  service(id: string): CatalogService | undefined {
    return this.#services.get(id)
  }

  /** By `shop_web` or `web.shop`, in any case. */
  named(name: string, namespace = defaultNamespace): CatalogService | undefined {
    this.#byName ??= new Map(
      this.services().flatMap((service) => fullNamesOf(service).map((each) => [`${namespaceOf(service)} ${each}`, service])),
    )
    return this.#byName.get(`${namespace} ${name.toLowerCase()}`)
  }

  task(id: string): CatalogTask | undefined {
    return this.#tasks.get(id)
  }

  tasksOf(service: string): readonly CatalogTask[] {
    return [...(this.#tasksByService.get(service)?.values() ?? [])]
  }

  /** The tasks of a service that may get new connections. */
  ready(service: string): readonly CatalogTask[] {
    const ready =
      this.#ready.get(service) ??
      preferHealthy(
        this.tasksOf(service).filter(({ state }) => state === 'ready'),
        ({ isFailing }) => isFailing,
      )
    if (ready.length > 0) this.#ready.set(service, ready)
    return ready
  }

  #missingFrom({ services, tasks }: CatalogUpdate): readonly string[] {
    const retained = new Set([...services, ...tasks].map(({ id }) => id))
    return [...this.#services.keys(), ...this.#tasks.keys()].filter((id) => !retained.has(id))
  }

  #remove(id: string): void {
    this.#services.delete(id)
    const task = this.#tasks.get(id)
    if (task === undefined) return
    this.#tasks.delete(id)
    this.#ready.delete(task.service)
    const siblings = this.#tasksByService.get(task.service)
    siblings?.delete(id)
    if (siblings?.size === 0) this.#tasksByService.delete(task.service)
  }
}

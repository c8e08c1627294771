import type { RouteUpdate, ServiceRoute, TaskRoute } from '../model/catalog.js'
import { preferHealthy } from './prefer-healthy.js'
import { fullNamesOf } from './service-names.js'

/** A node's copy of the routes. It stays as it is while no manager can be reached. */
export class RouteTable {
  readonly #services = new Map<string, ServiceRoute>()
  readonly #tasks = new Map<string, TaskRoute>()
  readonly #tasksByService = new Map<string, Map<string, TaskRoute>>()
  /** Caches `ready`, which is called for every connection. */
  readonly #ready = new Map<string, readonly TaskRoute[]>()
  readonly #observers = new Set<(update: RouteUpdate) => void>()
  /** Caches `named`. */
  #byName: Map<string, ServiceRoute> | undefined

  apply(update: RouteUpdate): void {
    const removed = update.isComplete ? this.#missingFrom(update) : update.removed
    if (update.services.length > 0 || removed.some((id) => this.#services.has(id))) this.#byName = undefined
    for (const id of removed) this.#remove(id)
    for (const service of update.services) this.#services.set(service.id, service)
    for (const task of update.tasks) {
      this.#tasks.set(task.id, task)
      const siblings = this.#tasksByService.get(task.service) ?? new Map<string, TaskRoute>()
      this.#tasksByService.set(task.service, siblings.set(task.id, task))
      this.#ready.delete(task.service)
    }
    for (const observer of [...this.#observers]) observer({ ...update, removed })
  }

  /** Calls `observer` after each update, with `removed` filled in for a complete update too. Returns an unsubscribe function. */
  observe(observer: (update: RouteUpdate) => void): () => void {
    this.#observers.add(observer)
    return () => this.#observers.delete(observer)
  }

  /** The update that makes another table equal to this table. */
  snapshot(): RouteUpdate {
    return { isComplete: true, services: this.services(), tasks: [...this.#tasks.values()], removed: [] }
  }

  services(): readonly ServiceRoute[] {
    return [...this.#services.values()]
  }

  service(id: string): ServiceRoute | undefined {
    return this.#services.get(id)
  }

  /** By `shop_web` or `web.shop`, in any case. */
  named(name: string): ServiceRoute | undefined {
    this.#byName ??= new Map(this.services().flatMap((service) => fullNamesOf(service).map((each) => [each, service])))
    return this.#byName.get(name.toLowerCase())
  }

  task(id: string): TaskRoute | undefined {
    return this.#tasks.get(id)
  }

  tasksOf(service: string): readonly TaskRoute[] {
    return [...(this.#tasksByService.get(service)?.values() ?? [])]
  }

  /** The tasks of a service that may get new connections. */
  ready(service: string): readonly TaskRoute[] {
    const ready =
      this.#ready.get(service) ??
      preferHealthy(
        this.tasksOf(service).filter(({ state }) => state === 'ready'),
        ({ isFailing }) => isFailing,
      )
    if (ready.length > 0) this.#ready.set(service, ready)
    return ready
  }

  #missingFrom({ services, tasks }: RouteUpdate): readonly string[] {
    const kept = new Set([...services, ...tasks].map(({ id }) => id))
    return [...this.#services.keys(), ...this.#tasks.keys()].filter((id) => !kept.has(id))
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

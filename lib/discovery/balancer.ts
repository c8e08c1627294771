import { hashText, mix } from '../base/hash.js'
import type { Random } from '../base/random.js'
import type { CatalogTask } from '../model/catalog.js'
import type { Balance } from '../model/port.js'
import type { Catalog } from './catalog.js'

export interface Choice {
  /** Service id. */
  readonly service: string
  /** Default 'least-busy'. */
  readonly balance?: Balance | undefined
  /** The client's IP address, for the `source` policy. */
  readonly source?: string | undefined
  /** The id of a task that is chosen as long as it takes traffic, whatever the policy. Any other id is ignored. */
  readonly prefer?: string | undefined
}

/** Chooses among the ready tasks of a service. Tasks that failed just now, or whose node seems dead, are the last resort. */
export class Balancer {
  /** Nodes that the failure detector does not consider alive. */
  silentNodes: ReadonlySet<string> = new Set()
  readonly #catalog: Catalog
  readonly #random: Random
  readonly #busy = new Map<string, number>()
  readonly #avoidedUntilMs = new Map<string, number>()
  readonly #withdrawn = new Set<string>()
  /** The next position for round robin, by service. */
  readonly #turns = new Map<string, number>()

  constructor(catalog: Catalog, random: Random) {
    this.#catalog = catalog
    this.#random = random
    catalog.observe(({ removed }) => {
      for (const id of removed) for (const each of [this.#avoidedUntilMs, this.#withdrawn, this.#turns]) each.delete(id)
    })
  }

  /** @param tried Ids of tasks to leave out. */
  pick({ service, balance, source = '', prefer }: Choice, nowMs: number, tried?: ReadonlySet<string>): CatalogTask | undefined {
    const tasks = this.#candidates(service, nowMs, tried)
    if (tasks.length <= 1) return tasks[0]
    const preferred = prefer === undefined ? undefined : tasks.find(({ id }) => id === prefer)
    if (preferred !== undefined) return preferred
    if (balance === 'source') return bySource(tasks, source)
    return balance === 'round-robin' ? this.#nextInTurn(service, tasks) : this.#lessBusyOfTwo(tasks)
  }

  /** Counts a connection or request that begins (1) or ends (-1). */
  count(task: string, by: 1 | -1): void {
    const busy = (this.#busy.get(task) ?? 0) + by
    if (busy === 0) this.#busy.delete(task)
    else this.#busy.set(task, busy)
  }

  avoid(task: string, untilMs: number): void {
    if (this.#catalog.task(task) !== undefined && !this.isAvoided(task, untilMs)) this.#avoidedUntilMs.set(task, untilMs)
  }

  isAvoided(task: string, nowMs: number): boolean {
    return (this.#avoidedUntilMs.get(task) ?? 0) > nowMs
  }

  /** Never picks this task again. Its node reports a drain before the catalog does, and also while the managers are away. */
  withdraw(task: string): void {
    if (this.#catalog.task(task) !== undefined) this.#withdrawn.add(task)
  }

  /** Whether the task may get new work, also on a connection that is already open. */
  isOffered(task: string): boolean {
    const entry = this.#catalog.task(task)
    if (entry?.isFailing && !this.#catalog.ready(entry.service).includes(entry)) return false
    return entry?.state === 'ready' && !this.#withdrawn.has(task)
  }

  #candidates(service: string, nowMs: number, tried: ReadonlySet<string> | undefined): readonly CatalogTask[] {
    const ready = this.#catalog.ready(service)
    for (const [id, untilMs] of this.#avoidedUntilMs) if (untilMs <= nowMs) this.#avoidedUntilMs.delete(id)
    if ((tried?.size ?? 0) + this.#withdrawn.size + this.#avoidedUntilMs.size + this.silentNodes.size === 0) return ready
    const allowed = ready.filter(({ id }) => !this.#withdrawn.has(id) && tried?.has(id) !== true)
    const alive = allowed.filter(({ node }) => !this.silentNodes.has(node))
    const preferred = alive.filter(({ id }) => !this.#avoidedUntilMs.has(id))
    return [preferred, alive].find((tasks) => tasks.length > 0) ?? allowed
  }

  #nextInTurn(service: string, tasks: readonly CatalogTask[]): CatalogTask | undefined {
    const turn = this.#turns.get(service) ?? 0
    this.#turns.set(service, turn + 1)
    return tasks[turn % tasks.length]
  }

  /** With two random choices, nodes that count only their own connections do not all rush to the same task. */
  #lessBusyOfTwo(tasks: readonly CatalogTask[]): CatalogTask {
    const first = Math.floor(this.#random() * tasks.length)
    const second = (first + 1 + Math.floor(this.#random() * (tasks.length - 1))) % tasks.length
    const [a, b] = [tasks[first] as CatalogTask, tasks[second] as CatalogTask]
    return (this.#busy.get(b.id) ?? 0) < (this.#busy.get(a.id) ?? 0) ? b : a
  }
}

/** Rendezvous hashing: every node picks the same task for a client, and the loss of a task moves only that task's clients. */
function bySource(tasks: readonly CatalogTask[], source: string): CatalogTask {
  // A listener on all addresses sees an IPv4 client in its IPv6 form.
  const seed = hashText(source.replace(/^::ffff:/, ''))
  const weighed = tasks.map((task) => ({ task, weight: mix(hashText(task.id, seed)) }))
  return weighed.reduce((best, each) => (each.weight > best.weight ? each : best)).task
}

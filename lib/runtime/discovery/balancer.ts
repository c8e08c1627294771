/**
 * The load balancer that picks a task for each connection or request. It uses only the node's copy of the catalog (the leader's
 * list of services and tasks) and local counters, so it works without a manager. It first filters out unavailable tasks, then
 * chooses between the canary and the old version, and finally applies the policy: least busy, round robin, or a hash of the
 * client's address.
 */
import { hashText, mixBits } from '../../base/hash.js'
import type { Random } from '../../base/random.js'
import type { CatalogTask } from '../../model/traffic/catalog.js'
import type { Balance } from '../../model/traffic/port.js'
import type { Catalog } from './catalog.js'

export interface BalancerRequest {
  /** Service id. */
  readonly service: string
  /** Default 'least-busy'. */
  readonly balance?: Balance | undefined
  /** The client's IP address, for the `source` policy. */
  readonly source?: string | undefined
  /** The id of a task that is chosen as long as it takes traffic, whatever the policy. Any other id is ignored. */
  readonly prefer?: string | undefined
  /** The id of a node whose tasks are preferred, within the chosen version. The `source` policy ignores it. */
  readonly near?: string | undefined
  /**
   * For a retry, the id of the task that first failed this request. The retry stays with that task's version, so that retries do
   * not raise a canary's share.
   */
  readonly after?: string | undefined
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
  readonly #cursors = new Map<string, number>()
  /**
   * Canaries have their own round-robin position. With one for both versions, a share of 50 percent would skip every second task.
   */
  readonly #canaryCursors = new Map<string, number>()
  /** By service, an accumulator that grows by the canary percentage with each pick. A canary is chosen whenever it reaches 100. */
  readonly #canaryCredit = new Map<string, number>()

  constructor(catalog: Catalog, random: Random) {
    this.#catalog = catalog
    this.#random = random
    catalog.observe(({ removed }) => {
      for (const id of removed)
        for (const each of [this.#avoidedUntilMs, this.#withdrawn, this.#cursors, this.#canaryCursors, this.#canaryCredit])
          each.delete(id)
    })
  }

  /** @param tried Ids of tasks to leave out. */
  pick(choice: BalancerRequest, nowMs: number, tried?: ReadonlySet<string>): CatalogTask | undefined {
    const { service, balance, source = '', prefer, near } = choice
    const all = this.#candidates(service, nowMs, tried)
    if (all.length <= 1) return all[0]
    const preferred = prefer === undefined ? undefined : all.find(({ id }) => id === prefer)
    if (preferred !== undefined) return preferred
    const ofVersion = this.#ofOneVersion(all, choice)
    // Every node must choose the same task for one source.
    if (balance === 'source') return bySource(ofVersion, source)
    const tasks = near === undefined ? ofVersion : nearest(ofVersion, near)
    if (tasks.length === 1) return tasks[0]
    return balance === 'round-robin'
      ? this.#nextRoundRobin(service, tasks, ofVersion !== all && tasks[0]?.canary ? this.#canaryCursors : this.#cursors)
      : this.#lessBusyOfTwo(tasks)
  }

  /** Counts a connection or request that begins (1) or ends (-1). */
  count(task: string, by: 1 | -1): void {
    const busy = (this.#busy.get(task) ?? 0) + by
    if (busy === 0) this.#busy.delete(task)
    else this.#busy.set(task, busy)
  }

  /** Makes the task a last resort until `untilMs`. */
  avoid(task: string, untilMs: number): void {
    if (this.#catalog.task(task) !== undefined && !this.isAvoided(task, untilMs)) this.#avoidedUntilMs.set(task, untilMs)
  }

  isAvoided(task: string, nowMs: number): boolean {
    return (this.#avoidedUntilMs.get(task) ?? 0) > nowMs
  }

  /** Never picks this task again. Its node reports a drain before the catalog does, even while no manager is reachable. */
  withdraw(task: string): void {
    if (this.#catalog.task(task) !== undefined) this.#withdrawn.add(task)
  }

  /** Whether the task may get new work, also on a connection that is already open. */
  isOffered(task: string): boolean {
    const entry = this.#catalog.task(task)
    // A task that fails its probes stays in `ready` only while all of its service's ready tasks fail.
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

  /**
   * Narrows the tasks to either the canaries or the others, according to the canary percentage. If one side has no candidate, the
   * other gets everything.
   */
  #ofOneVersion(
    tasks: readonly CatalogTask[],
    { service, balance, source = '', after }: BalancerRequest,
  ): readonly CatalogTask[] {
    const percent = this.#catalog.service(service)?.canary?.percent
    if (percent === undefined) return tasks
    const canaries = tasks.filter(({ canary }) => canary !== undefined)
    if (canaries.length === 0 || canaries.length === tasks.length) return tasks
    const isDue =
      balance === 'source' ? (mixBits(seedOf(source)) >>> 0) % 10_000 < percent * 100 : this.#isCanaryDue(service, percent, after)
    return isDue ? canaries : tasks.filter(({ canary }) => canary === undefined)
  }

  /** Uses an accumulator instead of a random draw, so that the share is exact even for a few requests. */
  #isCanaryDue(service: string, percent: number, after: string | undefined): boolean {
    const failed = after === undefined ? undefined : this.#catalog.task(after)
    if (failed !== undefined) return failed.canary !== undefined
    const owed = (this.#canaryCredit.get(service) ?? this.#random() * 100) + percent
    this.#canaryCredit.set(service, owed % 100)
    return owed >= 100
  }

  #nextRoundRobin(service: string, tasks: readonly CatalogTask[], cursors: Map<string, number>): CatalogTask | undefined {
    const cursor = cursors.get(service) ?? 0
    cursors.set(service, cursor + 1)
    return tasks[cursor % tasks.length]
  }

  /** With two random choices, nodes that count only their own connections do not all rush to the same task. */
  #lessBusyOfTwo(tasks: readonly CatalogTask[]): CatalogTask {
    const first = Math.floor(this.#random() * tasks.length)
    const second = (first + 1 + Math.floor(this.#random() * (tasks.length - 1))) % tasks.length
    const [a, b] = [tasks[first] as CatalogTask, tasks[second] as CatalogTask]
    return (this.#busy.get(b.id) ?? 0) < (this.#busy.get(a.id) ?? 0) ? b : a
  }
}

function nearest(tasks: readonly CatalogTask[], near: string): readonly CatalogTask[] {
  const local = tasks.filter(({ node }) => node === near)
  return local.length > 0 ? local : tasks
}

/** Rendezvous hashing: every node picks the same task for a client, and the loss of a task moves only that task's clients. */
function bySource(tasks: readonly CatalogTask[], source: string): CatalogTask {
  const seed = seedOf(source)
  const weighed = tasks.map((task) => ({ task, weight: mixBits(hashText(task.id, seed)) }))
  return weighed.reduce((best, each) => (each.weight > best.weight ? each : best)).task
}

function seedOf(source: string): number {
  // A listener on all addresses sees an IPv4 client in its IPv6 form.
  return hashText(source.replace(/^::ffff:/, ''))
}

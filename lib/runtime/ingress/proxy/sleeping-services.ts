/**
 * The proxy's side of scale-to-zero. A sleeping service has no tasks, so its clients are queued here while the proxy asks the
 * leader to wake it. Once a task is ready, one client at a time tries it, and the first success releases them all.
 *
 * It also tracks how long each service has been unused at this node, from which the leader decides when to put it to sleep.
 */
import { messageOf } from '../../../base/errors.js'
import type { Catalog } from '../../discovery/index.js'

interface Waiter {
  readonly untilMs: number
  readonly client: { readonly destroyed: boolean } | undefined
  resume(): void
}

interface Queue {
  readonly waiters: Set<Waiter>
  readonly timer: NodeJS.Timeout
  /** Undefined while the leader is being asked. */
  nextRequestAtMs: number | undefined
}

/** Clients that wait for one service at one node. Each holds a socket and its request's head. Further clients are refused. */
export const waitersMax = 4_096
/**
 * A started task may not listen yet. One waiting client tries it at this interval, so that a thousand clients cost no more than
 * one. A longer interval adds to the time of the first response.
 */
const tryMs = 20
/** The leader is asked again at this interval for as long as the service sleeps, for example during an election. */
const retryMs = 250

export class SleepingServices {
  readonly #catalog: Catalog
  readonly #wake: (service: string) => Promise<void>
  readonly #startedMs = performance.now()
  /** These maps are by service id. */
  readonly #queues = new Map<string, Queue>()
  readonly #usedAtMs = new Map<string, number>()
  readonly #rejections = new Map<string, string>()
  readonly #attempts = new Map<string, number>()
  readonly #holds = new Map<string, { readonly tasks: ReadonlySet<string>; readonly untilMs: number }>()

  constructor(catalog: Catalog, wake: (service: string) => Promise<void>) {
    this.#catalog = catalog
    this.#wake = wake
    catalog.observe(({ services, removed }) => {
      for (const id of removed) {
        this.release(id)
        for (const each of [this.#usedAtMs, this.#rejections, this.#attempts, this.#holds]) each.delete(id)
      }
      for (const { id, isStopped } of services) if (isStopped) this.release(id)
      for (const { id, isAsleep } of services) (isAsleep ? this.#holds : this.#rejections).delete(id)
    })
  }

  /** A client has asked for the service. */
  recordUse(service: string, nowMs: number): void {
    this.#usedAtMs.set(service, nowMs)
  }

  /** Counts a connection attempt as use of the service, because the task's node cannot see it yet. */
  recordAttempt(service: string, attempt: Promise<unknown>): void {
    if (this.#catalog.service(service)?.wakeTimeoutMs === undefined) return
    this.#attempts.set(service, (this.#attempts.get(service) ?? 0) + 1)
    const end = (): void => {
      const count = this.#attempts.get(service)
      if (!count) return
      this.#attempts.set(service, count - 1)
      this.recordUse(service, performance.now())
    }
    attempt.then(end, end)
  }

  /**
   * Makes new clients wait, because the leader is about to put the service to sleep. The hold ends when the current tasks are no
   * longer ready, or after `forMs`.
   */
  hold(service: string, forMs: number): void {
    const tasks = new Set(this.#catalog.tasksOf(service).map(({ id }) => id))
    this.#holds.set(service, { tasks, untilMs: performance.now() + forMs })
  }

  /** New clients must wait, because the tasks that still look ready are about to stop. */
  isHeld(service: string): boolean {
    if (this.#catalog.service(service)?.isAsleep) return true
    const hold = this.#holds.get(service)
    if (hold === undefined || performance.now() >= hold.untilMs) return false
    return this.#catalog.ready(service).some(({ id }) => hold.tasks.has(id))
  }

  /** For how long no client of this node has asked or waited for the service. */
  idleMs(service: string): number {
    if (this.#queues.has(service) || this.#attempts.get(service)) return 0
    return performance.now() - (this.#usedAtMs.get(service) ?? this.#startedMs)
  }

  /**
   * Resolves when the client should try again, has left, or has waited until `untilMs`.
   * @throws {Error} if too many clients wait
   */
  wait(service: string, untilMs: number, client: Waiter['client']): Promise<void> {
    const queue = this.#queues.get(service) ?? {
      waiters: new Set(),
      timer: setInterval(() => this.#tick(service), tryMs),
      nextRequestAtMs: 0,
    }
    this.#queues.set(service, queue)
    if (queue.waiters.size >= waitersMax) throw new Error(`${waitersMax} clients wait for the service to wake already`)
    this.#requestIfDue(service, queue)
    return new Promise((resume) => queue.waiters.add({ untilMs, client, resume }))
  }

  /** Resumes all waiting clients: a task has accepted a connection, or the service was stopped or removed. */
  release(service: string): void {
    const queue = this.#queues.get(service)
    if (queue === undefined) return
    this.#queues.delete(service)
    clearInterval(queue.timer)
    for (const { resume } of queue.waiters) resume()
  }

  /** Why the service still sleeps. Undefined if it is awake. */
  sleepReason(service: string): string | undefined {
    if (!this.#catalog.service(service)?.isAsleep) return undefined
    return this.#rejections.get(service) ?? 'the leader has not answered'
  }

  #tick(service: string): void {
    const [queue, nowMs] = [this.#queues.get(service) as Queue, performance.now()]
    this.recordUse(service, nowMs)
    if (queue.waiters.size === 0) this.release(service)
    else this.#requestIfDue(service, queue)
    let mayTry = this.#catalog.ready(service).length > 0
    for (const waiter of queue.waiters) {
      const isOver = nowMs >= waiter.untilMs || waiter.client?.destroyed === true
      if (!isOver && !mayTry) continue
      if (!isOver) mayTry = false
      queue.waiters.delete(waiter)
      waiter.resume()
    }
  }

  #requestIfDue(service: string, queue: Queue): void {
    if (
      !this.#catalog.service(service)?.isAsleep ||
      queue.nextRequestAtMs === undefined ||
      performance.now() < queue.nextRequestAtMs
    )
      return
    // Wait until the old tasks are no longer ready. An earlier wake request could overtake the order to stop them, and offer them
    // to clients again.
    if (this.#catalog.ready(service).length > 0) return
    queue.nextRequestAtMs = undefined
    void this.#wake(service)
      .catch((error: unknown) => this.#rejections.set(service, messageOf(error)))
      .then(() => {
        queue.nextRequestAtMs = performance.now() + retryMs
      })
  }
}

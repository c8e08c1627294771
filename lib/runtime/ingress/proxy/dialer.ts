/**
 * Picks a task for each connection or request in the proxy, and connects to it: directly on this node, or through a tunnel to
 * another node's proxy. Nothing is sent before a task has accepted, so a failed attempt can be retried on another task.
 *
 * A client waits while no task is ready, while a sleeping service (scaled to zero) wakes, or while the leader has put a hold on
 * the service's traffic.
 */

import { randomUUID } from 'node:crypto'
import type { Duplex } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf } from '../../../base/errors.js'
import type { CatalogTask } from '../../../model/traffic/catalog.js'
import { holdMsMax } from '../../../model/traffic/http-route.js'
import { type Balancer, CanaryCounter, type Catalog, TrafficCounter } from '../../discovery/index.js'
import type { ServiceDestination } from '../destination.js'
import type { IngressCounters } from './counters.js'
import { TrafficHolds } from './holds.js'
import type { LocalTasks } from './local-tasks.js'
import type { SleepingServices } from './sleeping-services.js'
import type { TunnelNotice } from './tunnel/tunnel.js'
import type { TunnelPool } from './tunnel/tunnels.js'

export interface DialedTask {
  /** Task id. */
  readonly task: string
  /** Bytes for TCP, whole datagrams for UDP. The task's drain waits until this stream has closed. */
  readonly stream: Duplex
}

export interface DialerDeps {
  readonly node: string
  readonly catalog: Catalog
  readonly balancer: Balancer
  readonly local: LocalTasks
  readonly tunnels: Pick<TunnelPool, 'to'>
  readonly counters: IngressCounters
  readonly sleepers: SleepingServices
}

type TaskLocation = Pick<CatalogTask, 'id' | 'node' | 'address'>

/** How long a connection waits for a task. A longer wait hides slower restarts, but reports a broken service later. */
const waitForTaskMs = 5_000
/** After this time another task is tried. It allows for one lost SYN, which Linux repeats after a second. */
const attemptMs = 1_500
/** A task is avoided for this long after a failed attempt, plus twice the time that the attempt has wasted. */
const avoidMs = 50
/** How long an unhealthy task is avoided. It exceeds the one second after which the task's node repeats its notice. */
const unhealthyMs = 1_500
const noneReady = 'no task is ready'
const pauseMs = { first: 10, most: 200 }

export class Dialer {
  readonly holds = new TrafficHolds()
  readonly traffic = new TrafficCounter(performance.now())
  /** Counts the outcomes by which the leader judges canaries: the tasks that try a new version on a share of the requests. */
  readonly canaries: CanaryCounter
  readonly #deps: DialerDeps
  readonly #observers = new Set<(task: string) => void>()

  constructor(deps: DialerDeps) {
    this.#deps = deps
    this.canaries = new CanaryCounter(deps.catalog, randomUUID())
    deps.catalog.observe(({ tasks, removed }) => {
      for (const id of [...removed, ...tasks.filter(({ state }) => state !== 'ready').map((task) => task.id)]) this.#notify(id)
    })
  }

  /**
   * Tries the ready tasks until one accepts. The connection counts as load on its task until it closes.
   * @param client Dialling ends early once the client is destroyed.
   * @throws {Error} with the last reason, if no task accepts within `waitForTaskMs`, or the service's wake timeout
   */
  async dial(to: ServiceDestination, client?: { readonly destroyed: boolean }): Promise<DialedTask> {
    const { catalog, counters, sleepers } = this.#deps
    if (!to.isRepeat) this.traffic.arrived(to.service)
    if (this.holds.has(to.service)) {
      counters.add('held')
      await this.holds.wait(to.service, holdMsMax)
    }
    const beganMs = performance.now()
    // Only a service that may scale to zero has a wake timeout. `to.task` asks for one particular task, which wakes nothing.
    const wakeMs = to.task === undefined ? catalog.service(to.service)?.wakeTimeoutMs : undefined
    if (wakeMs !== undefined) sleepers.recordUse(to.service, beganMs)
    const untilMs = beganMs + (wakeMs ?? waitForTaskMs)
    let tried: Set<string> | undefined
    let reason = noneReady
    for (let nowMs = beganMs; nowMs < untilMs && client?.destroyed !== true; nowMs = performance.now()) {
      // `isHeld`: the service is asleep or about to be, so the tasks that still look ready are about to stop.
      const task = wakeMs !== undefined && sleepers.isHeld(to.service) ? undefined : this.#pick(to, nowMs, tried)
      if (task === undefined) {
        const service = catalog.service(to.service)
        if (service?.isStopped) reason = 'the service is stopped'
        if (service === undefined || service.isStopped) break
        // Waiting is meant to bridge a restart. A failing readiness check may last long, so fail at once rather than let clients
        // pile up.
        if (tried === undefined && catalog.tasksOf(to.service).some(({ isUnready }) => isUnready)) break
        tried = undefined
        if (wakeMs !== undefined) await sleepers.wait(to.service, untilMs, client)
        else await sleep(Math.min(pauseMs.first + (nowMs - beganMs) / 4, pauseMs.most))
        continue
      }
      try {
        const stream = to.reuse?.(task.id) ?? (await this.#openCounted(task, to))
        // A retry of a request on the same task is not counted again.
        if (!to.isRepeat || task.id !== to.prefer) this.traffic.arrived(task.id)
        if (to.carries !== 'http') this.traffic.served(to.service)
        // A task accepts connections, so resume the other clients that wait for the service to wake.
        if (wakeMs !== undefined) sleepers.release(to.service)
        return { task: task.id, stream }
      } catch (error) {
        const isFirst = reason === noneReady
        reason = messageOf(error)
        // Matches Node's error text, because a tunnel passes on the message of a socket's error, but not its code.
        if (isFirst && to.carries === 'http' && reason.includes('ECONNREFUSED')) this.canaries.refused(task.id)
        tried = (tried ?? new Set<string>()).add(task.id)
        counters.add('retries')
      }
    }
    // An HTTP request is counted later, with its status.
    if (to.carries !== 'http' && client?.destroyed !== true) this.traffic.failed(to.service)
    counters.add('unserved')
    throw new Error(
      wakeMs === undefined || performance.now() < untilMs
        ? reason
        : `the service did not wake within ${wakeMs} ms: ${sleepers.sleepReason(to.service) ?? reason}`,
    )
  }

  /** One attempt at one task. The balancer avoids a task that fails, but does not count this connection as load. */
  open({ id, node, address }: TaskLocation, { service, port, carries = 'tcp', isSibling }: ServiceDestination): Promise<Duplex> {
    const { node: self, local, tunnels, balancer, sleepers } = this.#deps
    const beganMs = performance.now()
    // An avoided task is picked only if no better one is left, and its node then accepts even if it is unhealthy. `isSibling`
    // marks a client of the same service, which may connect before the task is ready.
    const request = { task: id, port, carries, isLastResort: balancer.isAvoided(id, beganMs), ...(isSibling && { isSibling }) }
    const attempt = new Promise<Duplex>((resolve, reject) => {
      let stream: Duplex | undefined
      let isSettled = false
      const fail = (error: unknown): void => {
        if (isSettled) return
        isSettled = true
        clearTimeout(timer)
        stream?.destroy()
        const nowMs = performance.now()
        balancer.avoid(id, nowMs + avoidMs + 2 * (nowMs - beganMs))
        reject(error)
      }
      const watch = (opening: Duplex): void => {
        stream = opening.on('error', fail).on('connect', () => {
          isSettled = true
          clearTimeout(timer)
          resolve(opening)
        })
      }
      const timer = setTimeout(() => fail(new Error(`task ${id} did not respond within ${attemptMs} ms`)), attemptMs)
      try {
        if (node === self) watch(local.connect(id, port, carries, isSibling))
        else tunnels.to(node, address).then((tunnel) => isSettled || watch(tunnel.open(request)), fail)
      } catch (error) {
        fail(error)
      }
    })
    sleepers.recordAttempt(service, attempt)
    return attempt
  }

  /**
   * Calls `observer` when a task must get no more work. A user that keeps idle connections closes them then, and checks
   * `balancer.isOffered` before it keeps another. Returns an unsubscribe function.
   */
  onLeave(observer: (task: string) => void): () => void {
    this.#observers.add(observer)
    return () => this.#observers.delete(observer)
  }

  /** Handles a notice from a task's own node that the task is draining or unhealthy. */
  notice(task: string, notice: Exclude<TunnelNotice, 'closeStreams'>): void {
    if (notice === 'draining') this.#deps.balancer.withdraw(task)
    else this.#deps.balancer.avoid(task, performance.now() + unhealthyMs)
    this.#notify(task)
  }

  #pick(to: ServiceDestination, nowMs: number, tried: ReadonlySet<string> | undefined): TaskLocation | undefined {
    const { node, catalog, balancer, local } = this.#deps
    if (to.task === undefined) {
      const choice = to.prefersLocal ? { ...to, near: node } : to
      // `after` keeps a retry on the version that was tried first, so that retries do not raise a canary's share.
      return balancer.pick(tried === undefined ? choice : { ...choice, after: [...tried][0] }, nowMs, tried)
    }
    if (tried !== undefined) return undefined
    return local.all.has(to.task) ? { id: to.task, node, address: '' } : catalog.task(to.task)
  }

  async #openCounted(task: TaskLocation, to: ServiceDestination): Promise<Duplex> {
    const { balancer } = this.#deps
    const uncount = (): void => balancer.count(task.id, -1)
    balancer.count(task.id, 1)
    try {
      const stream = await this.open(task, to.chosenPort ? { ...to, port: to.chosenPort() } : to)
      if (stream.destroyed) throw stream.errored
      return stream.on('close', uncount)
    } catch (error) {
      uncount()
      throw error
    }
  }

  #notify(task: string): void {
    for (const observer of this.#observers) observer(task)
  }
}

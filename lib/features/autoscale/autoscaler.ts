import { abortable } from '../../base/async/abort.js'
import { isSkeinError, messageOf } from '../../base/errors.js'
import {
  type ControllerDeps,
  type ControllerLoop,
  type ControllerRound,
  controllerLoop,
  type NextRound,
} from '../../control/manager/controllers/controller.js'
import { isOrdinary } from '../../control/manager/controllers/health.js'
import type { NodeProxies } from '../../control/manager/proxies.js'
import { countOp, decideCount, type ScalingHistory, scalableOf } from '../../control/orchestrator/index.js'
import { autoscaleDefaults, hasOnlyJobs } from '../../model/spec/autoscale.js'
import type { Service } from '../../model/spec/service.js'
import type { NodeReports } from '../../model/tasks/reports.js'
import type { Op } from '../../protocol/store/command.js'
import type { Store } from '../../protocol/store/store.js'
import type { UsageWatch } from '../usage/usage-watch.js'

interface AutoscalerDeps extends ControllerDeps {
  readonly store: ControllerDeps['store'] & Pick<Store, 'time'>
  readonly proxies: Pick<NodeProxies, 'callAll'>
  readonly usage: Pick<UsageWatch, 'of' | 'unreported'>
  reports(): NodeReports | undefined
}

interface ScalingState {
  history?: ScalingHistory
  maySleep: boolean
  /** The service cannot have been idle for long enough before this time. */
  nextRequestAtMs: number
  /** The service's version when the proxies were last asked whether it is idle. A later spec may have a shorter `downAfterMs`. */
  queriedVersion?: number
  /** A command for the service is under way. */
  isWriting: boolean
}

/** A longer pause delays growth. A round costs a few microseconds for each service and node. */
const roundMs = 500
/**
 * How long the proxies hold new connections while a service is put to sleep. It covers their responses and the write. If the
 * leader dies in between, new clients wait this long.
 */
const sleepHoldMs = 10_000

/**
 * The leader's autoscaling loop. Each round passes the measured load of every service with `autoscale` to `decideCount`, and
 * stores the resulting replica count. A service sleeps (is scaled to zero) only once it has been idle for `downAfterMs`.
 */
export class Autoscaler {
  readonly loop: ControllerLoop
  readonly #deps: AutoscalerDeps
  /** By service id. */
  #followed = new Map<string, ScalingState>()

  constructor(deps: AutoscalerDeps) {
    this.#deps = deps
    this.loop = controllerLoop(deps, {
      name: 'autoscaler',
      wakeOn: (change) => change.kind === 'service' && change.type === 'set' && change.object.autoscaled !== undefined,
      round: (round) => this.round(round),
    })
  }

  round({ view }: ControllerRound): NextRound {
    const services = [...view.services()].filter(({ autoscaled }) => autoscaled !== undefined)
    this.#followed = new Map(
      services.map(({ id }) => [id, this.#followed.get(id) ?? { maySleep: false, nextRequestAtMs: 0, isWriting: false }]),
    )
    if (services.length === 0) return undefined
    this.#decide(services)
    return { restMs: roundMs }
  }

  #decide(services: readonly Service[]): void {
    const { store, clock, usage } = this.#deps
    // `silentNode` names a node whose usage report is missing, if there is one.
    const view = store.view()
    const nowMs = clock.now()
    const silentNode = usage.unreported()[0]?.name
    const sleepy: Service[] = []
    for (const service of services) {
      const followed = this.#followed.get(service.id) as ScalingState
      const scalable = scalableOf(view, service, store.time.peek(), this.#deps.reports())
      if (scalable === undefined) continue
      const { traffic, ...sums } = usage.of(service.id)
      const load = { ...sums, requestsPerSecond: traffic.requestsPerSecond, silentNode }
      const { replicas, reason, obstacle, maySleep, history } = decideCount(scalable, load, followed.history, nowMs)
      Object.assign(followed, { history, maySleep })
      const write = (op: Op): void => this.loop.spawn(followed, () => this.#write(followed, op))
      // An obstacle is what keeps the replica count from following the load, such as `max` or a quota. It is stored too.
      // A service that gets work only from a queue sleeps at once. For any other, the proxies must first confirm that it is idle.
      if (replicas !== scalable.count.replicas || obstacle?.text !== scalable.count.obstacle?.text)
        write(countOp(service, replicas, reason, obstacle))
      else if (maySleep && hasOnlyJobs(scalable.autoscale, view.spec(service.id, service.specVersion)?.ports))
        write(countOp(service, 0, `asleep after ${downAfterMsOf(service) / 1_000} s without a job`))
      else if (maySleep && (nowMs >= followed.nextRequestAtMs || followed.queriedVersion !== service.version))
        sleepy.push(service)
    }
    if (sleepy.length > 0) this.loop.spawn('sleep', () => abortable(this.#putToSleep(sleepy), this.loop.signal, 'sleep'))
  }

  /**
   * Scales idle services to zero. From their second idle check on, the proxies hold new connections, so that no client reaches a
   * task that is about to stop.
   */
  async #putToSleep(sleepy: readonly Service[]): Promise<void> {
    const idle = await this.#idleOf(sleepy, 0)
    const writes = (await this.#idleOf(idle, sleepHoldMs)).map(async (service) => {
      const followed = this.#followed.get(service.id)
      const reason = `asleep after ${downAfterMsOf(service) / 1_000} s without a request or a connection`
      if (followed !== undefined) await this.#write(followed, countOp(service, 0, reason))
    })
    // After a failed write, the proxies must still release their clients.
    await Promise.allSettled(writes)
    const view = this.#deps.store.view()
    const awake = idle.filter(({ id }) => view.service(id)?.autoscaled?.replicas !== 0)
    await this.#idleOf(awake, 0)
    await Promise.all(writes)
  }

  /**
   * Returns the services that every node's ingress proxy reports as idle for `downAfterMs`. The gossiped load is seconds old, and
   * a connection that has opened since must not be cut. Nodes that are down do not count.
   * @param holdMs How long the proxies hold new connections to these services. 0 releases them.
   */
  async #idleOf(services: readonly Service[], holdMs: number): Promise<readonly Service[]> {
    if (services.length === 0) return []
    const { clock, proxies } = this.#deps
    const all = await proxies.callAll({ type: 'idle', services: services.map(({ id }) => id), holdMs })
    const responses = all.filter(({ node }) => node.state !== 'down')
    return services.filter((service, at) => {
      const followed = this.#followed.get(service.id)
      if (followed === undefined) return false
      const downAfterMs = downAfterMsOf(service)
      // A node that does not respond may have a client, so it counts as busy.
      const idleMs = responses.reduce((least, response) => Math.min(least, response.idleMs?.[at] ?? 0), downAfterMs)
      Object.assign(followed, { nextRequestAtMs: clock.now() + downAfterMs - idleMs, queriedVersion: service.version })
      return idleMs === downAfterMs && followed.maySleep
    })
  }

  /** One command for each service, so that a rejection by a quota holds no other service back. */
  async #write(followed: ScalingState, op: Op): Promise<void> {
    if (followed.isWriting || this.loop.signal.aborted) return
    followed.isWriting = true
    try {
      await this.loop.submit([op])
    } catch (error) {
      if (!isOrdinary(error) && !isSkeinError(error, 'ERR_SKEIN_OVER_QUOTA')) throw error
      this.#deps.logger.debug({ error: messageOf(error) }, 'the count of a service could not be written')
    } finally {
      followed.isWriting = false
    }
  }
}

function downAfterMsOf({ spec }: Service): number {
  return spec.autoscale?.downAfterMs ?? autoscaleDefaults.downAfterMs
}

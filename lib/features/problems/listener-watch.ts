/**
 * Detects services that run but no longer accept connections. The leader has the nodes' proxies probe the tasks' ports, unless
 * recent requests already show that they listen. Only services that have worked before are watched.
 */

import type { Clock } from '../../base/clock.js'
import type { ListeningState } from '../../control/manager/problem-context.js'
import type { NodeProxies, NodeProxyResponse } from '../../control/manager/proxies.js'
import { isFailing } from '../../model/spec/health.js'
import type { ResolvedServiceSpec, Service } from '../../model/spec/service.js'
import { isProven } from '../../model/tasks/rollout.js'
import { type Task, taskId } from '../../model/tasks/task.js'
import type { TaskPort } from '../../model/traffic/port.js'
import { routeTargetPortsOf } from '../../protocol/store/resources/service/port-wait.js'
import type { StoreView } from '../../protocol/store/view.js'
import type { UsageWatch } from '../usage/usage-watch.js'

export interface ListenerDeps {
  readonly clock: Pick<Clock, 'wallMs'>
  readonly store: { view(): StoreView }
  readonly proxies: Pick<NodeProxies, 'call'>
  readonly usage: Pick<UsageWatch, 'lastRequests'>
}

/** The time until the next probe, by the result of the last one. */
const probeIntervalMs = { accepted: 15_000, unknown: 5_000, refused: 2_000 }
const probesMax = { services: 20, tasks: 32 }

export class ListenerWatch {
  readonly #deps: ListenerDeps
  readonly #results = new Map<string, ListeningState>()
  readonly #probing = new Set<string>()

  constructor(deps: ListenerDeps) {
    this.#deps = deps
  }

  /** A served request counts like an accepted probe. */
  of(service: string): ListeningState {
    const result = this.#results.get(service) ?? { state: 'unknown', atMs: 0 }
    const last = this.#deps.usage.lastRequests(service)
    // A request succeeded after the last failure, or in the same report as it (`isMixed`).
    const isServed = last !== undefined && (last.servedSince > 0 || last.isMixed) && last.atMs > result.atMs
    return isServed ? { state: 'accepted', atMs: last.atMs } : result
  }

  forget(): void {
    this.#results.clear()
  }

  /** Never rejects. @param problems The ids of the open problems. */
  async step(problems: ReadonlySet<string>): Promise<void> {
    const view = this.#deps.store.view()
    const watched = new Set([...view.services()].filter((each) => isWatched(view, each)).map(({ id }) => id))
    for (const id of this.#results.keys()) if (!watched.has(id)) this.#results.delete(id)
    const due = [...view.services()].filter((each) => watched.has(each.id) && this.#isDue(view, each, problems))
    due.sort((a, b) => this.of(a.id).atMs - this.of(b.id).atMs)
    await Promise.all(due.slice(0, probesMax.services - this.#probing.size).map(({ id }) => this.#probe(view, id)))
  }

  #isDue(view: StoreView, { id, specVersion }: Service, problems: ReadonlySet<string>): boolean {
    const { clock, usage } = this.#deps
    const { state, atMs } = this.of(id)
    if (this.#probing.has(id) || Math.abs(clock.wallMs() - atMs) < probeIntervalMs[state]) return false
    // MySQL and sshd ban a host for empty connections, so a port without a route is tried only after a failure.
    const hasFailed = state === 'refused' || problems.has(`listener/${id}`) || (usage.lastRequests(id)?.atMs ?? 0) > atMs
    return hasFailed || routeTargetPortsOf(view.spec(id, specVersion)).length > 0
  }

  async #probe(view: StoreView, id: string): Promise<void> {
    const tasks = [...view.tasksOfService(id)].filter((task) => task.observed === 'running' && task.desired === 'running')
    const responses: NodeProxyResponse[] = []
    const isAccepted = (): boolean => responses.some(({ problem }) => problem === undefined)
    this.#probing.add(id)
    for (const task of tasks.slice(0, probesMax.tasks)) if (!isAccepted()) responses.push(...(await this.#sendProbe(view, task)))
    this.#probing.delete(id)
    const before = this.of(id)
    const atMs = this.#deps.clock.wallMs()
    const why = responses[0]?.problem
    if (isAccepted()) this.#results.set(id, { state: 'accepted', atMs })
    else if (why === undefined || responses.some(({ isUnknown }) => isUnknown)) this.#results.set(id, { state: 'unknown', atMs })
    else this.#results.set(id, { state: 'refused', atMs, why, sinceMs: before.state === 'refused' ? before.sinceMs : atMs })
  }

  async #sendProbe(view: StoreView, task: Task): Promise<readonly NodeProxyResponse[]> {
    const node = view.node(task.node ?? '')
    const ports = portsToProbe(view.spec(task.service, task.specVersion))
    if (node === undefined || node.state === 'down' || isFailing(task)) return []
    return await Promise.all(ports.map((port) => this.#deps.proxies.call(node, { type: 'probe', task: taskId(task), port })))
  }
}

/**
 * A service's first version is not watched until it has worked, because its deploy probes it. Nor is a service that may scale to
 * zero, because a probe would keep it awake.
 */
export function isWatched(view: StoreView, service: Service | undefined): boolean {
  if (service === undefined || service.spec.update?.skipPortCheck || service.spec.autoscale?.min === 0) return false
  // The current version has run for its whole monitoring time, or an earlier version is recorded as good.
  const wasGood = isProven(service) || (service.kept ?? []).some(({ verdict }) => verdict === 'good')
  return wasGood && portsToProbe(view.spec(service.id, service.specVersion)).length > 0
}

function portsToProbe(spec: ResolvedServiceSpec | undefined): readonly TaskPort[] {
  const routed = routeTargetPortsOf(spec)
  if (routed.length > 0 || spec?.mode.job !== undefined) return routed
  return spec?.task.ports?.filter(({ protocol }) => protocol === 'tcp') ?? []
}

/**
 * Records the faults and operations ("disturbances") that the drill, the fault-injection test, has applied to the example shop.
 * Checks each anomaly against the exceptions, the rules for what is tolerated during a disturbance, and counts how often each
 * rule is used. A role is a service's part in the shop, such as `app` or `db`.
 */
import { type DrillException, exceptions } from '../exceptions.js'
import type { Action, Fault, HostName } from '../steps.js'
import type { Anomalies, Circumstances, Disturbance } from './anomalies.js'

interface Placement {
  readonly role: string
  readonly host: HostName
}

export class Journal implements Circumstances {
  /** The first action of the drill's current step. */
  action: Action['kind'] | undefined
  /** The disturbances since the shop last recovered. `history` has those of the whole run. */
  disturbances: Disturbance[] = []
  readonly history: Disturbance[] = []
  /** By role, the hosts on which it has run since the shop last recovered, or to which its data was sent. */
  readonly hosts = new Map<string, Set<HostName>>()
  readonly failedAtMs = new Map<string, number>()
  /** When the CPUs of the drill's own machine were last saturated. */
  busyAtMs = -Infinity
  calmAtMs = 0
  readonly uses = new Map<DrillException, number>()
  readonly #counted = new Set<string>()
  readonly #now: () => number
  #running: readonly Placement[] = []

  constructor(now: () => number) {
    this.#now = now
  }

  get nowMs(): number {
    return this.#now()
  }

  /** When the last fault was repaired. Infinity while a fault lasts. */
  get repairedMs(): number {
    return Math.max(...this.disturbances.filter(({ fault }) => fault).map(({ repairedMs }) => repairedMs))
  }

  /** Call this before the disturbance begins, and call the returned function once it is repaired. */
  disturb(kind: Disturbance['kind'], host?: HostName, fault?: Fault['kind']): () => void {
    const elsewhere = new Set(this.#running.filter((each) => each.host !== host).map(({ role }) => role))
    // The roles that run only on this host, once for each replica.
    const soleHostOf = this.#running.map(({ role }) => role).filter((role) => !elsewhere.has(role))
    const disturbance = { kind, host, fault, soleHostOf, startMs: this.nowMs, repairedMs: Infinity }
    this.disturbances.push(disturbance)
    this.history.push(disturbance)
    return () => {
      disturbance.repairedMs = Math.min(disturbance.repairedMs, this.nowMs)
    }
  }

  /** Records that the shop has recovered. From now on, earlier disturbances excuse no failed request or command. */
  declareCalm(): void {
    this.calmAtMs = this.nowMs
    this.disturbances = []
    this.hosts.clear()
    this.see(this.#running)
  }

  /** Records which roles run on which hosts now. */
  see(running: readonly Placement[]): void {
    this.#running = running
    for (const { role, host } of running) this.recordHost(role, host)
  }

  recordHost(role: string, host: HostName): void {
    this.hosts.set(role, (this.hosts.get(role) ?? new Set<HostName>()).add(host))
  }

  hostsOf(...roles: readonly string[]): readonly HostName[] {
    return roles.flatMap((role) => [...(this.hosts.get(role) ?? [])])
  }

  /** @param operation Such as `deploy app` or `move db`. */
  record(operation: string, outcome: 'succeeded' | 'failed'): void {
    if (outcome === 'failed') this.failedAtMs.set(operation, this.nowMs)
    else this.failedAtMs.delete(operation)
  }

  /**
   * The exception that covers the anomaly, if there is one.
   * @param key Names an anomaly that is looked at repeatedly, so that it counts once.
   */
  excuse<Type extends keyof Anomalies>(type: Type, anomaly: Anomalies[Type], key?: string): DrillException | undefined {
    const exception = exceptions.find(({ covers }) => covers[type]?.(anomaly, this))
    if (exception === undefined || this.#counted.has(`${exception.name} ${key}`)) return exception
    if (key !== undefined) this.#counted.add(`${exception.name} ${key}`)
    this.uses.set(exception, (this.uses.get(exception) ?? 0) + 1)
    return exception
  }
}

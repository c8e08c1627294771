/** What the operator has asked for and done in one case. The judges and the exceptions read it. */
import type { CanaryPolicy } from '../../../lib/model/canary.js'
import type { ServiceSpec } from '../../../lib/model/service.js'
import type { Container } from '../../drill/simulated/engine.js'

export type Settings = Partial<Pick<ServiceSpec, 'routes' | 'ports' | 'backup' | 'mode' | 'autoscale'>>

export class Ledger {
  /** The acknowledged settings. Each change makes a new object. */
  settings: Settings = {}
  /** The share of each version that nobody has promoted, in percent. */
  readonly unpromoted = new Map<string, number>()
  /** The versions that were deployed as canaries since the last rest. */
  readonly canaries = new Set<string>()
  /** The number of slots that commands have removed, and whose data has not gone yet. */
  removedSlots = 0
  /** The hosts that were drained or hit by a fault at some time. */
  readonly vacated = new Set<string>()
  /** Since the last rest, a command has replaced the tasks of a service with one replica, or has scaled a rollout to one. */
  replacesLoneTask = false
  /** Containers that turned unready while no other container of a promoted version served. */
  readonly lastUnready = new Set<Container>()
  /** The faults that the cluster has not had time to recover from. */
  faults = 0
  /** Operations have overlapped since the last rest. */
  hasOverlap = false

  /** The canary setting of a deploy also applies to the canaries that still run. Its removal promotes them. */
  deploys(version: string, canary: CanaryPolicy | undefined): void {
    if (canary === undefined) this.unpromoted.clear()
    else {
      this.canaries.add(version)
      for (const each of [...this.unpromoted.keys(), version])
        this.unpromoted.set(each, Math.max(this.unpromoted.get(each) ?? 0, canary.percent ?? 100))
    }
  }

  rests(): void {
    this.replacesLoneTask = false
    this.hasOverlap = false
    this.canaries.clear()
  }
}

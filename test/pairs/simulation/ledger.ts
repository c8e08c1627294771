/** What the operator has asked for and done in one case. The checkers and the exceptions read it. */

import type { ServiceSpec } from '../../../lib/model/spec/service.js'
import type { CanaryPolicy } from '../../../lib/model/tasks/canary.js'
import type { Container } from '../../drill/simulated/engine.js'

export type Settings = Partial<Pick<ServiceSpec, 'routes' | 'ports' | 'backup' | 'backupModes' | 'mode' | 'autoscale'>>

const never = Number.NEGATIVE_INFINITY

export class Ledger {
  /** The acknowledged settings. Each change makes a new object. */
  settings: Settings = {}
  /** The share of each version that nobody has promoted, in percent. */
  readonly unpromoted = new Map<string, number>()
  /** The number of slots that commands have asked to remove, and that skein has not chosen yet. */
  slotsToRemove = 0
  /** The slots that skein has chosen for those commands, until they start again. */
  readonly removedSlots = new Set<number>()
  /** The host of each stack in Compose mode. */
  readonly stackHosts = new Map<string, string>()
  /** The host to which each of those stacks is being moved. */
  readonly destinations = new Map<string, string>()
  /** The host that is between its shutdown and the return of its tasks. */
  rebooting: string | undefined
  /** A command has replaced the task of a lone replica, or has scaled a rollout to one. Rest or growth ends that. */
  replacesLoneTask = false
  /** When a container of a broken version last started. */
  brokenStartMs = never
  /** When a command last asked to move the volume, or to replace its data. */
  replacedDataAtMs = never
  /** When a command last asked for other tasks, or for another number of them. */
  changedTasksAtMs = never
  /** The operations that have stopped the service, and have not finished its start. */
  openStops = 0
  /** Infinite while the service is stopped, scaled to 0, or removed. */
  stoppedUntilMs = never
  /** Infinite while the operator keeps the rollout paused. */
  pausedUntilMs = never
  /** When the operator last cancelled a transfer. */
  cancelledAtMs = never
  /** When a restore of the volume was last seen under way. */
  restoredUntilMs = never
  /** The service or its dependency has had a manual canary since the last rest. */
  hasManualCanary = false
  /** Containers that turned unready while no other container of a promoted version served. */
  readonly lastUnready = new Set<Container>()
  /** The versions that the app has kept unready for a rollout's whole deadline, since the last rest. */
  readonly longUnready = new Set<string>()
  /** Every version answers with errors, as when the app's database is away. */
  isAppFailing = false
  /** Operations have overlapped since the last rest. */
  hasOverlap = false

  /** A deploy's share also applies to the canaries that it supersedes. */
  deploysCanary(version: string, { percent = 100, promote }: CanaryPolicy): void {
    this.hasManualCanary ||= promote === 'manual'
    for (const each of [...this.unpromoted.keys(), version])
      this.unpromoted.set(each, Math.max(this.unpromoted.get(each) ?? 0, percent))
  }

  rests(): void {
    this.replacesLoneTask = false
    this.slotsToRemove = 0
    this.hasManualCanary = false
    this.hasOverlap = false
    this.unpromoted.clear()
    this.longUnready.clear()
  }
}

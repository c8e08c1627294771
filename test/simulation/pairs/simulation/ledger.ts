/**
 * Records what the simulated operator has requested and done in one case of the pairwise tests. The checkers read it to know what
 * to expect, and which violations to tolerate. A slot is the stable identity of one replica.
 */

import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import type { CanaryPolicy } from '../../../../lib/model/tasks/canary.js'
import type { Container } from '../../drill/simulated/engine.js'

export type Settings = Partial<Pick<ServiceSpec, 'routes' | 'ports' | 'backup' | 'backupModes' | 'mode' | 'autoscale'>>

const never = Number.NEGATIVE_INFINITY

export class Ledger {
  /** The acknowledged settings. Each change makes a new object. */
  settings: Settings = {}
  /** The percentage of requests that each unpromoted canary version may serve. */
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
  /**
   * Whether a command has replaced the task of a single replica, or has scaled to one during a rollout. Cleared when the service
   * settles or grows.
   */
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
  /** Whether the service or its dependency has had a manual canary since the service last settled. */
  hasManualCanary = false
  /** Containers that turned unready while no other container of a promoted version served. */
  readonly lastUnready = new Set<Container>()
  /** The versions that the app has kept unready for a rollout's whole deadline, since the service last settled. */
  readonly longUnready = new Set<string>()
  /** Whether every version responds with errors, as when the app's database is down. */
  isAppFailing = false
  /** Whether operations have overlapped since the service last settled. */
  hasOverlap = false

  /** A deploy's share also applies to the canaries that it supersedes. */
  deploysCanary(version: string, { percent = 100, promote }: CanaryPolicy): void {
    this.hasManualCanary ||= promote === 'manual'
    for (const each of [...this.unpromoted.keys(), version])
      this.unpromoted.set(each, Math.max(this.unpromoted.get(each) ?? 0, percent))
  }

  /** Called when the service has settled. */
  rests(): void {
    this.replacesLoneTask = false
    this.slotsToRemove = 0
    this.hasManualCanary = false
    this.hasOverlap = false
    this.unpromoted.clear()
    this.longUnready.clear()
  }
}
